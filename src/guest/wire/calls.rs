//! Declares each system call of Linux 6.1 on x86-64: its number, its arguments, and its support.
//!
//! The dispatch of the library, its list of calls in a trace, and the manual follow from the table.
//! The types of the arguments are those of `native/library/arguments.rs`. A type says how the kernel
//! treats the registers, so a wrong one is as harmful as wrong `unsafe` code.

use super::Errno;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Support {
    /// The library or the simulator decides the result.
    Simulated,
    /// The real kernel executes the call. It never waits for the node, and its result depends only on
    /// the program and its files.
    Forwarded,
    /// The call succeeds, and changes nothing that a simulated program can observe.
    Ignored,
    /// The call fails as on a machine that lacks or forbids it, with a line in the log.
    Fails(Errno),
    /// The call ends the run with a usage error, and with this remedy.
    Refused(&'static str),
}

/// Passes the table to the macro `$consumer`. It begins with the names under which the expression of a
/// simulated call finds the whole call, and the context of its thread.
#[rustfmt::skip]
macro_rules! with_system_calls {
    ($consumer:ident) => {
        $consumer! {
            call, context;

            // Reads and writes.
            0 read(descriptor: Descriptor, buffer: Bytes)
                simulated(transfers::read(descriptor, buffer.into(), None));
            19 readv(descriptor: Descriptor, buffers: Vectors)
                simulated(transfers::read(descriptor, buffers, None));
            17 pread64(descriptor: Descriptor, buffer: Bytes, offset: Offset)
                simulated(transfers::read(descriptor, buffer.into(), Some(offset)));
            295 preadv(descriptor: Descriptor, buffers: Vectors, offset: Offset)
                simulated(transfers::read(descriptor, buffers, Some(offset)));
            327 preadv2(descriptor: Descriptor, buffers: Vectors, offset: i64, high: usize, flags: i32)
                simulated(transfers::preadv2(descriptor, buffers, offset, flags));
            1 write(descriptor: Descriptor, buffer: Bytes)
                simulated(transfers::write(descriptor, buffer.read()?));
            20 writev(descriptor: Descriptor, buffers: Vectors)
                simulated(transfers::write(descriptor, &buffers.gather()?));
            18 pwrite64(descriptor: Descriptor, buffer: Bytes, offset: Offset)
                simulated(transfers::write_at(descriptor, buffer.read()?, offset));
            296 pwritev(descriptor: Descriptor, buffers: Vectors, offset: Offset)
                simulated(transfers::write_at(descriptor, &buffers.gather()?, offset));
            328 pwritev2(descriptor: Descriptor, buffers: Vectors, offset: i64, high: usize, flags: i32)
                simulated(transfers::pwritev2(descriptor, &buffers.gather()?, offset, flags));
            40 sendfile(to: Descriptor, from: Descriptor, offset: Pointer<u64>, size: usize)
                simulated(transfers::sendfile(to, from, offset, size));
            326 copy_file_range(from: Descriptor, source: Pointer<u64>, to: Descriptor, target: Pointer<u64>, size: usize, flags: u32)
                simulated(transfers::copy_file_range((from, source), (to, target), size, flags));
            8 lseek(descriptor: Descriptor, offset: i64, origin: i32) forwarded;
            275 splice() fails(INVAL);
            276 tee() fails(INVAL);
            278 vmsplice() fails(NOSYS);

            // Descriptors.
            3 close(descriptor: Descriptor) simulated(descriptors::close(descriptor));
            436 close_range(first: u32, last: u32, flags: u32)
                simulated(descriptors::close_range(first, last, flags));
            32 dup(from: Descriptor) simulated(descriptors::duplicate(call, from));
            33 dup2(from: Descriptor, to: Descriptor)
                simulated(descriptors::replace(call, from, to));
            292 dup3(from: Descriptor, to: Descriptor, flags: i32)
                simulated(descriptors::replace(call, from, to));
            72 fcntl(descriptor: Descriptor, command: i32, argument: Word)
                simulated(descriptors::fcntl(call, descriptor, command, argument));
            16 ioctl(descriptor: Descriptor, command: u32, argument: Word)
                simulated(descriptors::ioctl(call, descriptor, command, argument));
            73 flock(descriptor: Descriptor, operation: i32)
                simulated(locks::flock(descriptor, operation));
            22 pipe(ends: Pointer<[i32; 2]>) forwarded;
            293 pipe2(ends: Pointer<[i32; 2]>, flags: i32) forwarded;
            284 eventfd(count: u32) forwarded;
            290 eventfd2(count: u32, flags: i32) forwarded;
            319 memfd_create(name: Text, flags: u32) forwarded;

            // The content of files.
            2 open(path: Path, flags: OpenFlags, mode: Mode)
                simulated(opening::open(&path, flags, mode));
            257 openat(path: PathAt, flags: OpenFlags, mode: Mode)
                simulated(opening::open(&path, flags, mode));
            85 creat(path: Path, mode: Mode) simulated(opening::creat(&path, mode));
            76 truncate(path: Path, size: Offset) simulated(files::truncate(&path, size));
            77 ftruncate(descriptor: Descriptor, size: Offset)
                simulated(files::resize(descriptor, size));
            285 fallocate(descriptor: Descriptor, mode: i32, offset: Offset, size: Offset)
                simulated(files::fallocate(descriptor, mode, offset, size));
            74 fsync(descriptor: Descriptor) simulated(syncs::sync_file(descriptor, WHOLE_FILE, false));
            75 fdatasync(descriptor: Descriptor) simulated(syncs::sync_file(descriptor, WHOLE_FILE, true));
            162 sync() simulated(syncs::sync());
            306 syncfs(descriptor: Descriptor) simulated(syncs::syncfs(descriptor));
            277 sync_file_range(descriptor: Descriptor, offset: Offset, size: Offset, flags: u32)
                simulated(syncs::sync_file_range(descriptor, offset, size, flags));
            221 fadvise64(descriptor: Descriptor, offset: i64, size: i64, advice: i32) forwarded;
            187 readahead(descriptor: Descriptor, offset: i64, size: usize) forwarded;
            437 openat2() fails(NOSYS);

            // Names.
            83 mkdir(path: Path, mode: Mode) simulated(folders::make_folder(&path, mode));
            258 mkdirat(path: PathAt, mode: Mode) simulated(folders::make_folder(&path, mode));
            133 mknod(path: Path, mode: Mode, device: u32)
                simulated(folders::make_node(&path, mode));
            259 mknodat(path: PathAt, mode: Mode, device: u32)
                simulated(folders::make_node(&path, mode));
            88 symlink(target: Text, path: Path) simulated(folders::make_link(target, &path));
            266 symlinkat(target: Text, path: PathAt) simulated(folders::make_link(target, &path));
            86 link(from: Path, to: Path) simulated(folders::link(&from, &to, 0));
            265 linkat(from: PathAt, to: PathAt, flags: Flags)
                simulated(folders::link(&from, &to, flags));
            82 rename(from: Path, to: Path) simulated(folders::rename(&from, &to, 0));
            264 renameat(from: PathAt, to: PathAt) simulated(folders::rename(&from, &to, 0));
            316 renameat2(from: PathAt, to: PathAt, flags: Flags)
                simulated(folders::rename(&from, &to, flags));
            87 unlink(path: Path) simulated(folders::remove(&path, 0));
            263 unlinkat(path: PathAt, flags: Flags) simulated(folders::remove(&path, flags));
            84 rmdir(path: Path) simulated(folders::remove(&path, linux::AT_REMOVEDIR));
            89 readlink(path: Path, buffer: IntBytes) simulated(paths::read_link(&path, buffer));
            267 readlinkat(path: PathAt, buffer: IntBytes)
                simulated(paths::read_link(&path, buffer));
            217 getdents64(folder: Descriptor, buffer: IntBytes)
                simulated(status::getdents64(folder, buffer));
            79 getcwd(buffer: Bytes) simulated(paths::getcwd(buffer));
            80 chdir(path: Path) simulated(paths::chdir(&path));
            81 fchdir(folder: Descriptor) simulated(paths::fchdir(call, folder));

            // Attributes of files.
            4 stat(path: Path, status: Pointer<FileStatus>)
                simulated(status::stat(&path, 0, status));
            6 lstat(path: Path, status: Pointer<FileStatus>)
                simulated(status::stat(&path, linux::AT_SYMLINK_NOFOLLOW, status));
            5 fstat(file: OpenFile, status: Pointer<FileStatus>)
                simulated(status::stat(&file, 0, status));
            262 newfstatat(path: PathOrFile, status: Pointer<FileStatus>, flags: Flags)
                simulated(status::stat(&path, flags, status));
            332 statx(path: PathOrFile, flags: Flags, mask: u32, status: Pointer<ExtendedStatus>)
                simulated(status::statx(&path, flags, status));
            137 statfs(path: Path, status: Pointer<FileSystemStatus>)
                simulated(status::statfs(&path, status));
            138 fstatfs(file: OpenFile, status: Pointer<FileSystemStatus>)
                simulated(status::statfs(&file, status));
            21 access(path: Path, mode: u32) simulated(status::access(&path, mode, 0));
            269 faccessat(path: PathAt, mode: u32) simulated(status::access(&path, mode, 0));
            439 faccessat2(path: PathAt, mode: u32, flags: Flags)
                simulated(status::access(&path, mode, flags));
            90 chmod(path: Path, mode: Mode) simulated(attributes::change_mode(&path, mode));
            91 fchmod(file: OpenFile, mode: Mode) simulated(attributes::change_mode(&file, mode));
            268 fchmodat(path: PathAt, mode: Mode) simulated(attributes::change_mode(&path, mode));
            92 chown(path: Path, user: i32, group: i32)
                simulated(attributes::change_owner(&path, [user, group], 0));
            94 lchown(path: Path, user: i32, group: i32)
                simulated(attributes::change_owner(&path, [user, group], linux::AT_SYMLINK_NOFOLLOW));
            93 fchown(file: OpenFile, user: i32, group: i32)
                simulated(attributes::change_owner(&file, [user, group], 0));
            260 fchownat(path: PathAt, user: i32, group: i32, flags: Flags)
                simulated(attributes::change_owner(&path, [user, group], flags));
            132 utime(path: Path, seconds: Pointer<[i64; 2]>)
                simulated(attributes::utime(&path, seconds));
            235 utimes(path: Path, times: Pointer<[Time; 2]>)
                simulated(attributes::utimes(&path, times));
            261 futimesat(path: PathOrFile, times: Pointer<[Time; 2]>)
                simulated(attributes::utimes(&path, times));
            280 utimensat(path: PathOrFile, times: Pointer<[Time; 2]>, flags: Flags)
                simulated(attributes::change_times(&path, times.read_optional(), flags));
            95 umask(mask: Mode) forwarded;
            191 getxattr(path: Path) simulated(attributes::read_extended(&path, 0));
            192 lgetxattr(path: Path)
                simulated(attributes::read_extended(&path, linux::AT_SYMLINK_NOFOLLOW));
            193 fgetxattr(file: OpenFile) simulated(attributes::read_extended(&file, 0));
            194 listxattr(path: Path) simulated(attributes::read_extended(&path, 0));
            195 llistxattr(path: Path)
                simulated(attributes::read_extended(&path, linux::AT_SYMLINK_NOFOLLOW));
            196 flistxattr(file: OpenFile) simulated(attributes::read_extended(&file, 0));
            188 setxattr() fails(OPNOTSUPP);
            189 lsetxattr() fails(OPNOTSUPP);
            190 fsetxattr() fails(OPNOTSUPP);
            197 removexattr() fails(OPNOTSUPP);
            198 lremovexattr() fails(OPNOTSUPP);
            199 fremovexattr() fails(OPNOTSUPP);
            452 fchmodat2() fails(NOSYS);
            303 name_to_handle_at() fails(OPNOTSUPP);

            // Watches of files.
            253 inotify_init() simulated(watches::create_queue(call));
            294 inotify_init1(flags: Flags) simulated(watches::create_queue(call));
            254 inotify_add_watch(queue: Descriptor, path: Path, mask: u32)
                simulated(watches::add_watch(queue, &path, mask));
            255 inotify_rm_watch(queue: Descriptor, watch: i32)
                simulated(readiness::forward_change(call));

            // Sockets.
            41 socket(family: i32, kind: Flags, protocol: i32)
                simulated(sockets::socket(call, family, kind, protocol));
            53 socketpair(family: i32, kind: i32, protocol: i32, ends: Pointer<[i32; 2]>) forwarded;
            49 bind(socket: AnySocket, address: IntBytes) simulated(socket.bind(address.read()?));
            50 listen(socket: AnySocket, backlog: u32) simulated(socket.listen(call, backlog));
            42 connect(socket: AnySocket, address: IntBytes)
                simulated(socket.connect(address.read()?));
            43 accept(socket: AnySocket, peer: SizedOutput) simulated(socket.accept(peer, 0));
            288 accept4(socket: AnySocket, peer: SizedOutput, flags: Flags)
                simulated(socket.accept(peer, flags));
            48 shutdown(socket: AnySocket, how: i32) simulated(socket.shut_down(call, how));
            51 getsockname(socket: AnySocket, address: SizedOutput)
                simulated(address.write(&socket.read_address(false)?));
            52 getpeername(socket: AnySocket, address: SizedOutput)
                simulated(address.write(&socket.read_address(true)?));
            55 getsockopt(socket: AnySocket, level: u32, name: u32, value: SizedOutput)
                simulated(socket.get_option((level, name), value));
            54 setsockopt(socket: AnySocket, level: u32, name: u32, value: IntBytes)
                simulated(socket.set_option(call, (level, name), value.read()?));
            44 sendto(socket: AnySocket, buffer: Bytes, flags: Flags, address: IntBytes)
                simulated(socket.send_to(buffer.read()?, flags, address));
            46 sendmsg(socket: AnySocket, message: Message, flags: Flags)
                simulated(socket.send_message(&message, flags));
            307 sendmmsg(socket: AnySocket, messages: Messages, flags: Flags)
                simulated(socket.send_messages(&messages, flags));
            45 recvfrom(socket: AnySocket, buffer: Bytes, flags: Flags, sender: SizedOutput)
                simulated(socket.receive_from(buffer, flags, sender));
            47 recvmsg(socket: AnySocket, message: Message, flags: Flags)
                simulated(socket.receive_message(&message, flags));
            299 recvmmsg(socket: AnySocket, messages: Messages, flags: Flags, timeout: Pointer<Time>)
                simulated(socket.receive_messages(&messages, flags, timeout));

            // Waits for descriptors.
            7 poll(interests: List<Interest>, timeout: i32)
                simulated(readiness::poll(interests, time::convert_milliseconds(timeout)));
            271 ppoll(interests: List<Interest>, timeout: Pointer<Time>, mask: Pointer<u64>)
                simulated(readiness::ppoll(interests, timeout, mask));
            23 select(sets: DescriptorSets, timeout: Pointer<Time>)
                simulated(readiness::select(&sets, timeout, MICROSECOND, None));
            270 pselect6(sets: DescriptorSets, timeout: Pointer<Time>, mask: IndirectMask)
                simulated(readiness::select(&sets, timeout, 1, mask));
            213 epoll_create(size: i32) simulated(epoll::create(call));
            291 epoll_create1(flags: i32) simulated(epoll::create(call));
            233 epoll_ctl(set: Descriptor, operation: i32, descriptor: Descriptor, event: Pointer<Event>)
                simulated(epoll::control(call, set, operation, descriptor, event));
            232 epoll_wait(set: Descriptor, events: List<Event>, timeout: i32)
                simulated(epoll::wait(set, events, time::convert_milliseconds(timeout), None));
            281 epoll_pwait(set: Descriptor, events: List<Event>, timeout: i32, mask: Pointer<u64>)
                simulated(epoll::wait(set, events, time::convert_milliseconds(timeout), mask.read_optional()));
            441 epoll_pwait2(set: Descriptor, events: List<Event>, timeout: Pointer<Time>, mask: Pointer<u64>)
                simulated(epoll::wait(set, events, time::read_timeout(timeout, 1)?, mask.read_optional()));
            425 io_uring_setup() fails(NOSYS);
            206 io_setup() fails(NOSYS);

            // Time.
            228 clock_gettime(clock: i32, now: Pointer<Time>)
                simulated(time::clock_gettime(clock, now));
            229 clock_getres(clock: i32, resolution: Pointer<Time>)
                simulated(time::clock_getres(clock, resolution));
            96 gettimeofday(now: Pointer<Time>, zone: Pointer<[i32; 2]>)
                simulated(time::gettimeofday(now, zone));
            201 time(now: Pointer<u64>) simulated(time::time(now));
            100 times(usage: Pointer<[u64; 4]>) simulated(time::times(usage));
            35 nanosleep(duration: Pointer<Time>, remaining: Pointer<Time>)
                simulated(time::nanosleep(duration, remaining));
            230 clock_nanosleep(clock: i32, flags: i32, until: Pointer<Time>, remaining: Pointer<Time>)
                simulated(time::clock_nanosleep(clock, flags, until, remaining));
            283 timerfd_create(clock: i32, flags: Flags)
                simulated(timers::timerfd_create(clock, flags));
            286 timerfd_settime(timer: Descriptor, flags: i32, new: Pointer<[Time; 2]>, old: Pointer<[Time; 2]>)
                simulated(timers::timerfd_settime(timer, flags, new.read()?, old));
            287 timerfd_gettime(timer: Descriptor, state: Pointer<[Time; 2]>)
                simulated(timers::timerfd_gettime(timer, state));
            222 timer_create(clock: i32, event: Pointer<SignalEvent>, id: Pointer<i32>)
                simulated(timers::timer_create(clock, event.read_optional(), id));
            223 timer_settime(timer: i32, flags: i32, new: Pointer<[Time; 2]>, old: Pointer<[Time; 2]>)
                simulated(timers::timer_settime(timer, flags, new.read()?, old));
            224 timer_gettime(timer: i32, state: Pointer<[Time; 2]>)
                simulated(timers::timer_gettime(timer, state));
            225 timer_getoverrun(timer: i32) simulated(timers::timer_getoverrun(timer));
            226 timer_delete(timer: i32) simulated(timers::timer_delete(timer));
            38 setitimer(which: i32, new: Pointer<[Time; 2]>, old: Pointer<[Time; 2]>)
                simulated(timers::setitimer(which, new.read()?, old));
            36 getitimer(which: i32, state: Pointer<[Time; 2]>)
                simulated(timers::getitimer(which, state));
            37 alarm(seconds: u32) simulated(timers::alarm(seconds));
            227 clock_settime() fails(PERM);
            164 settimeofday() fails(PERM);
            159 adjtimex() fails(PERM);
            305 clock_adjtime() fails(PERM);

            // Signals.
            13 rt_sigaction(signal: i32, new: Pointer<SignalAction>, old: Pointer<SignalAction>)
                simulated(signals::rt_sigaction(signal, new.read_optional(), old));
            14 rt_sigprocmask(how: i32, set: Pointer<u64>, old: Pointer<u64>)
                simulated(signals::rt_sigprocmask(how, set.read_optional(), old));
            127 rt_sigpending(set: Pointer<u64>) simulated(signals::rt_sigpending(set));
            128 rt_sigtimedwait(set: Pointer<u64>, taken: Pointer<SignalInformation>, timeout: Pointer<Time>)
                simulated(signals::rt_sigtimedwait(set.read()?, taken, timeout));
            130 rt_sigsuspend(mask: Pointer<u64>) simulated(signals::pause(Some(mask.read()?)));
            34 pause() simulated(signals::pause(None));
            131 sigaltstack(new: Pointer<[usize; 3]>, old: Pointer<[usize; 3]>)
                simulated(delivery::sigaltstack(context, new.read_optional(), old));
            15 rt_sigreturn() simulated(delivery::rt_sigreturn(context));
            62 kill(target: i32, signal: i32) simulated(signals::kill(target, signal));
            200 tkill(thread: i32, signal: i32) simulated(signals::kill_thread(thread, signal));
            234 tgkill(process: i32, thread: i32, signal: i32)
                simulated(signals::kill_thread(thread, signal));
            129 rt_sigqueueinfo(process: i32, signal: i32, information: Pointer<SignalInformation>)
                simulated(signals::queue(process, None, signal, &information.read()?));
            297 rt_tgsigqueueinfo(process: i32, thread: u32, signal: i32, information: Pointer<SignalInformation>)
                simulated(signals::queue(process, Some(thread), signal, &information.read()?));
            282 signalfd(descriptor: Descriptor, set: Pointer<u64>)
                simulated(signal_descriptors::signalfd(descriptor, set.read()?, 0));
            289 signalfd4(descriptor: Descriptor, set: Pointer<u64>, size: usize, flags: Flags)
                simulated(signal_descriptors::signalfd(descriptor, set.read()?, flags));
            434 pidfd_open() fails(NOSYS);
            424 pidfd_send_signal() fails(NOSYS);

            // Threads.
            56 clone(request: CloneRegisters) simulated(processes::clone(&request, context));
            435 clone3(request: CloneStructure) simulated(processes::clone(&request, context));
            60 exit(code: i32) simulated(threads::exit_thread(code));
            186 gettid() simulated(threads::gettid());
            218 set_tid_address(marker: Kept<u32>) simulated(threads::set_end_marker(marker));
            202 futex(word: Kept<i32>, operation: i32, value: i32, timeout: Word, other: usize, mask: u32)
                simulated(futex::futex(word, operation, value, timeout, other, mask));
            273 set_robust_list(list: RobustList) simulated(futex::set_robust_list(list));
            158 arch_prctl(operation: i32, address: Word)
                simulated(threads::arch_prctl(context, operation, address));
            24 sched_yield() simulated(threads::yield_now());
            324 membarrier(command: i32, flags: u32) forwarded;
            334 rseq() fails(NOSYS);

            // Processes.
            57 fork() simulated(processes::fork());
            58 vfork() simulated(processes::vfork());
            59 execve(path: Path, arguments: Texts, environment: Texts)
                simulated(exec::execve(&path, &arguments, &environment));
            322 execveat(path: PathOrFile, arguments: Texts, environment: Texts, flags: Flags)
                simulated(exec::execve(&path, &arguments, &environment));
            231 exit_group(code: i32) simulated(processes::exit(code));
            61 wait4(target: i32, status: Pointer<i32>, options: i32, usage: Pointer<Usage>)
                simulated(children::wait4(target, status, options, usage));
            247 waitid(kind: i32, id: i32, child: Pointer<SignalInformation>, options: i32, usage: Pointer<Usage>)
                simulated(children::waitid(kind, id, child, options, usage));
            39 getpid() simulated(groups::read_member(0, |member| member.id));
            110 getppid() simulated(groups::read_member(0, Member::find_visible_parent));
            111 getpgrp() simulated(groups::read_member(0, |member| member.group));
            121 getpgid(process: i32)
                simulated(groups::read_member(process, |member| member.group));
            124 getsid(process: i32)
                simulated(groups::read_member(process, |member| member.session));
            109 setpgid(process: i32, group: i32) simulated(groups::setpgid(process, group));
            112 setsid() simulated(groups::setsid());
            157 prctl(option: i32, argument: Word, second: Word)
                simulated(host::prctl(call, option, [argument, second]));

            // Memory.
            12 brk(end: usize) forwarded;
            9 mmap(address: usize, size: usize, protection: Flags, flags: Flags, descriptor: i32, offset: usize)
                simulated(memory::mmap(call, size, protection, flags, (descriptor, offset)));
            11 munmap(address: usize, size: usize) simulated(memory::munmap(call, address, size));
            25 mremap(address: usize, size: usize, new_size: usize)
                simulated(memory::mremap(call, address, size, new_size));
            10 mprotect(address: usize, size: usize, protection: Flags)
                simulated(memory::mprotect(call, address, size, protection));
            26 msync(address: usize, size: usize, flags: i32)
                simulated(memory::msync(address, size, flags));
            29 shmget(key: i32, size: usize, flags: u32) simulated(segments::shmget(key, size, flags));
            30 shmat(id: u32, address: Word, flags: u32) simulated(segments::shmat(id, address, flags));
            67 shmdt(address: usize) simulated(segments::shmdt(address));
            31 shmctl(id: u32, command: i32, status: Pointer<SegmentStatus>)
                simulated(segments::shmctl(id, command, status));
            28 madvise(address: usize, size: usize, advice: i32) forwarded;
            27 mincore(address: usize, size: usize, pages: Word) forwarded;
            329 pkey_mprotect(address: usize, size: usize, protection: i32, key: i32) forwarded;
            149 mlock(address: usize, size: usize) ignored;
            325 mlock2(address: usize, size: usize, flags: u32) ignored;
            150 munlock(address: usize, size: usize) ignored;
            151 mlockall(flags: i32) ignored;
            152 munlockall() ignored;
            // The end of the trap would reset the rights of a new key. Programs expect that none is left.
            330 pkey_alloc() fails(NOSPC);
            239 get_mempolicy() fails(NOSYS);
            238 set_mempolicy() fails(NOSYS);
            237 mbind() fails(NOSYS);

            // The user.
            102 getuid() simulated(user::read_id(call, User, |ids| ids.real));
            107 geteuid() simulated(user::read_id(call, User, |ids| ids.effective));
            104 getgid() simulated(user::read_id(call, Group, |ids| ids.real));
            108 getegid() simulated(user::read_id(call, Group, |ids| ids.effective));
            118 getresuid(real: Pointer<u32>, effective: Pointer<u32>, saved: Pointer<u32>)
                simulated(user::read_ids(call, User, [real, effective, saved]));
            120 getresgid(real: Pointer<u32>, effective: Pointer<u32>, saved: Pointer<u32>)
                simulated(user::read_ids(call, Group, [real, effective, saved]));
            115 getgroups(groups: GroupList) simulated(user::getgroups(call, groups));
            125 capget(header: Pointer<[u32; 2]>, sets: Pointer<[[u32; 3]; 2]>)
                simulated(user::capget(call, header, sets));
            105 setuid(user: i32) simulated(user::change_ids(User, IdChange::One(user)));
            106 setgid(group: i32) simulated(user::change_ids(Group, IdChange::One(group)));
            113 setreuid(real: i32, effective: i32)
                simulated(user::change_ids(User, IdChange::Two([real, effective])));
            114 setregid(real: i32, effective: i32)
                simulated(user::change_ids(Group, IdChange::Two([real, effective])));
            117 setresuid(real: i32, effective: i32, saved: i32)
                simulated(user::change_ids(User, IdChange::Three([real, effective, saved])));
            119 setresgid(real: i32, effective: i32, saved: i32)
                simulated(user::change_ids(Group, IdChange::Three([real, effective, saved])));
            116 setgroups(groups: GroupList) simulated(user::setgroups(groups));
            126 capset(header: Pointer<[u32; 2]>, sets: Pointer<[[u32; 3]; 2]>)
                simulated(user::capset(header, sets));

            // The machine.
            318 getrandom(buffer: Bytes, flags: u32) simulated(host::getrandom(buffer, flags));
            63 uname(names: Pointer<[[u8; 65]; 6]>) simulated(host::uname(names));
            99 sysinfo(information: Pointer<SystemInformation>)
                simulated(host::sysinfo(information));
            309 getcpu(processor: Pointer<u32>, node: Pointer<u32>)
                simulated(host::getcpu(processor, node));
            98 getrusage(who: i32, usage: Pointer<Usage>) simulated(time::getrusage(who, usage));
            97 getrlimit(resource: u32, old: Pointer<[u64; 2]>)
                simulated(limits::control_limit(0, resource, None, Some(old)));
            160 setrlimit(resource: u32, new: Pointer<[u64; 2]>)
                simulated(limits::control_limit(0, resource, Some(new.read()?), None));
            302 prlimit64(process: i32, resource: u32, new: Pointer<[u64; 2]>, old: Pointer<[u64; 2]>)
                simulated(limits::control_limit(process, resource, new.read_optional(), Some(old)));
            140 getpriority(kind: i32, id: i32) simulated(limits::getpriority());
            141 setpriority(kind: i32, id: i32, niceness: i32)
                simulated(limits::setpriority(niceness));
            204 sched_getaffinity(thread: i32, size: u32, mask: Pointer<u64>)
                simulated(limits::sched_getaffinity(thread, size, mask));
            203 sched_setaffinity(thread: i32, size: u32, mask: Pointer<u64>)
                simulated(limits::sched_setaffinity(thread, size, mask));
            143 sched_getparam(thread: i32, priority: Pointer<i32>)
                simulated(limits::sched_getparam(thread, priority));
            142 sched_setparam(thread: i32, priority: Pointer<i32>)
                simulated(limits::sched_setscheduler(thread, 0, priority.read()?));
            145 sched_getscheduler(thread: i32) simulated(limits::check_thread(thread));
            144 sched_setscheduler(thread: i32, policy: i32, priority: Pointer<i32>)
                simulated(limits::sched_setscheduler(thread, policy, priority.read()?));
            148 sched_rr_get_interval(thread: i32, slice: Pointer<Time>)
                simulated(limits::sched_rr_get_interval(thread, slice));
            147 sched_get_priority_min(policy: i32) forwarded;
            146 sched_get_priority_max(policy: i32) forwarded;
            252 ioprio_get(kind: i32, id: i32) ignored;
            251 ioprio_set(kind: i32, id: i32, priority: i32) ignored;
            315 sched_getattr() fails(NOSYS);
            314 sched_setattr() fails(NOSYS);

            // Only the superuser may make these calls.
            161 chroot() fails(PERM);
            155 pivot_root() fails(PERM);
            165 mount() fails(PERM);
            166 umount2() fails(PERM);
            167 swapon() fails(PERM);
            168 swapoff() fails(PERM);
            169 reboot() fails(PERM);
            170 sethostname() fails(PERM);
            171 setdomainname() fails(PERM);
            163 acct() fails(PERM);
            103 syslog() fails(PERM);
            153 vhangup() fails(PERM);
            172 iopl() fails(PERM);
            173 ioperm() fails(PERM);
            175 init_module() fails(PERM);
            313 finit_module() fails(PERM);
            176 delete_module() fails(PERM);
            246 kexec_load() fails(PERM);
            320 kexec_file_load() fails(PERM);
            179 quotactl() fails(PERM);
            272 unshare() fails(PERM);
            308 setns() fails(PERM);
            321 bpf() fails(PERM);
            298 perf_event_open() fails(PERM);
            323 userfaultfd() fails(PERM);
            300 fanotify_init() fails(PERM);
            304 open_by_handle_at() fails(PERM);

            // Few programs could go on after an error of these calls, and their verdict would mislead.
            64 semget() refused;
            65 semop() refused;
            66 semctl() refused;
            68 msgget() refused;
            69 msgsnd() refused;
            70 msgrcv() refused;
            71 msgctl() refused;
            78 getdents() refused;
            101 ptrace() refused;
            122 setfsuid() refused;
            123 setfsgid() refused;
            134 uselib() refused;
            135 personality() refused;
            136 ustat() refused;
            139 sysfs() refused;
            154 modify_ldt() refused;
            156 sysctl() refused;
            174 create_module() refused;
            177 get_kernel_syms() refused;
            178 query_module() refused;
            180 nfsservctl() refused;
            181 getpmsg() refused;
            182 putpmsg() refused;
            183 afs_syscall() refused;
            184 tuxcall() refused;
            185 security() refused;
            205 set_thread_area() refused;
            207 io_destroy() refused;
            208 io_getevents() refused;
            209 io_submit() refused;
            210 io_cancel() refused;
            211 get_thread_area() refused;
            212 lookup_dcookie() refused;
            214 epoll_ctl_old() refused;
            215 epoll_wait_old() refused;
            216 remap_file_pages() refused;
            219 restart_syscall() refused;
            220 semtimedop() refused;
            236 vserver() refused;
            240 mq_open() refused;
            241 mq_unlink() refused;
            242 mq_timedsend() refused;
            243 mq_timedreceive() refused;
            244 mq_notify() refused;
            245 mq_getsetattr() refused;
            248 add_key() refused;
            249 request_key() refused;
            250 keyctl() refused;
            256 migrate_pages() refused;
            274 get_robust_list() refused;
            279 move_pages() refused;
            301 fanotify_mark() refused;
            310 process_vm_readv() refused;
            311 process_vm_writev() refused;
            312 kcmp() refused;
            317 seccomp() refused;
            331 pkey_free() refused;
            333 io_pgetevents() refused;
            426 io_uring_enter() refused;
            427 io_uring_register() refused;
            428 open_tree() refused;
            429 move_mount() refused;
            430 fsopen() refused;
            431 fsconfig() refused;
            432 fsmount() refused;
            433 fspick() refused;
            438 pidfd_getfd() refused;
            440 process_madvise() refused;
            442 mount_setattr() refused;
            443 quotactl_fd() refused;
            444 landlock_create_ruleset() refused;
            445 landlock_add_rule() refused;
            446 landlock_restrict_self() refused;
            447 memfd_secret() refused;
            448 process_mrelease() refused;
            449 futex_waitv() refused;
            450 set_mempolicy_home_node() refused;
        }
    };
}
#[allow(unused_imports, reason = "only the library dispatches calls")]
pub(crate) use with_system_calls;

macro_rules! convert_support {
    (simulated $handler:tt) => {
        Support::Simulated
    };
    (forwarded) => {
        Support::Forwarded
    };
    (ignored) => {
        Support::Ignored
    };
    (fails($error:ident)) => {
        Support::Fails(Errno::$error)
    };
    (refused) => {
        Support::Refused("remove the call, or turn off the feature that needs it")
    };
    (refused($remedy:literal)) => {
        Support::Refused($remedy)
    };
}

macro_rules! declare_calls {
    (
        $call:ident, $context:ident;
        $($number:literal $name:ident $arguments:tt $support:ident $(($($detail:tt)*))?;)*
    ) => {
        #[allow(non_upper_case_globals, reason = "these are the names of the calls")]
        pub(crate) mod numbers {
            $(pub(crate) const $name: usize = $number;)*
        }

        /// Returns `None` for a call of a later Linux.
        pub(crate) fn find_call(number: usize) -> Option<(&'static str, Support)> {
            match number {
                $($number => Some((stringify!($name), convert_support!($support $(($($detail)*))?))),)*
                _ => None,
            }
        }
    };
}

with_system_calls!(declare_calls);

/// All calls of the table have lower numbers.
pub(crate) const MAX_NUMBER: usize = 512;
