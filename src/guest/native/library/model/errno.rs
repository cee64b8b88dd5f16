//! The error numbers of Linux on x86-64. The simulator compiles this file too.
#![allow(dead_code, reason = "the library and the simulator each use a part")]

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Errno(pub(crate) u16);

impl Errno {
    pub(crate) const NOENT: Errno = Errno(2);
    pub(crate) const SRCH: Errno = Errno(3);
    pub(crate) const INTR: Errno = Errno(4);
    pub(crate) const IO: Errno = Errno(5);
    pub(crate) const BADF: Errno = Errno(9);
    pub(crate) const CHILD: Errno = Errno(10);
    pub(crate) const AGAIN: Errno = Errno(11);
    pub(crate) const FAULT: Errno = Errno(14);
    pub(crate) const EXIST: Errno = Errno(17);
    pub(crate) const NODEV: Errno = Errno(19);
    pub(crate) const NOTDIR: Errno = Errno(20);
    pub(crate) const INVAL: Errno = Errno(22);
    pub(crate) const NOSPC: Errno = Errno(28);
    pub(crate) const ROFS: Errno = Errno(30);
    pub(crate) const PIPE: Errno = Errno(32);
    pub(crate) const DOM: Errno = Errno(33);
    pub(crate) const RANGE: Errno = Errno(34);
    pub(crate) const NOSYS: Errno = Errno(38);
    pub(crate) const NOTSOCK: Errno = Errno(88);
    pub(crate) const NOPROTOOPT: Errno = Errno(92);
    pub(crate) const OPNOTSUPP: Errno = Errno(95);
    pub(crate) const AFNOSUPPORT: Errno = Errno(97);
    pub(crate) const ADDRINUSE: Errno = Errno(98);
    pub(crate) const ADDRNOTAVAIL: Errno = Errno(99);
    pub(crate) const NETUNREACH: Errno = Errno(101);
    pub(crate) const CONNABORTED: Errno = Errno(103);
    pub(crate) const CONNRESET: Errno = Errno(104);
    pub(crate) const ISCONN: Errno = Errno(106);
    pub(crate) const NOTCONN: Errno = Errno(107);
    pub(crate) const TIMEDOUT: Errno = Errno(110);
    pub(crate) const CONNREFUSED: Errno = Errno(111);
    pub(crate) const ALREADY: Errno = Errno(114);
    pub(crate) const INPROGRESS: Errno = Errno(115);
    /// As in the kernel, this means `INTR` unless the signal's handler has `SA_RESTART`.
    pub(crate) const RESTART: Errno = Errno(512);
}
