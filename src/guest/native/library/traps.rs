//! The handlers through which system calls and `rdtsc` enter the library.

use alloc::boxed::Box;
use core::arch::asm;

use crate::call::Call;
use crate::kernel::{self, Registers, Result};
use crate::layouts::{SignalAction, SignalInformation};
use crate::model::clock::ClockKind;
use crate::model::signals::{FROM_KERNEL, SIGSEGV, SIGSYS};
use crate::pointer::{Kept, Pointer};
use crate::processes::{self, StackTop};
use crate::signals::{SA_RESETHAND, SIG_IGN};
use crate::state::with;
use crate::structures::CloneRequest;
use crate::threads::{self, Baton};
use crate::wire::CODE_OF_SPIN;
use crate::{dispatch, link, time};

// The positions in `Registers`.
const R8: usize = 0;
const R9: usize = 1;
const R10: usize = 2;
const RDI: usize = 8;
const RSI: usize = 9;
const RDX: usize = 12;
const RAX: usize = 13;
const RCX: usize = 14;
const RSP: usize = 15;
const RIP: usize = 16;
const LAST_TRAP: usize = 20;

const SA_SIGINFO: u64 = 4;
const SA_ONSTACK: u64 = 0x0800_0000;
const SA_NODEFER: u64 = 0x4000_0000;

/// The state with which a thread continues after its trap. It has the layout of `ucontext_t`.
#[repr(C)]
pub(crate) struct Context {
    flags_and_link: [usize; 2],
    pub(crate) signal_stack: [usize; 3],
    registers: Registers,
    floating_point_and_reserve: [usize; 9],
    pub(crate) blocked_signals: u64,
}

type Handler = unsafe extern "C" fn(i32, *mut SignalInformation, *mut Context);

struct NewThread {
    baton: Baton,
    registers: Registers,
}

/// With `SA_NODEFER`, a handler of the program can run inside a trap, and can make system calls.
pub(crate) fn install() -> Result {
    let handlers: [(i32, Handler, u64); 2] =
        [(SIGSYS, on_system_call, 0), (SIGSEGV, on_fault, SA_ONSTACK)];

    for (signal, handler, flags) in handlers {
        let action = SignalAction {
            handler: handler as usize,
            flags: flags | SA_SIGINFO | SA_NODEFER,
            ..SignalAction::default()
        };
        kernel::set_signal_action(signal, action)?;
    }

    kernel::set_cycle_counter(false)?;
    kernel::trap_system_calls()
}

unsafe extern "C" fn on_system_call(
    _: i32,
    information: *mut SignalInformation,
    context: *mut Context,
) {
    const SYS_USER_DISPATCH: i32 = 2;

    // SAFETY: the kernel has put both on the stack, for this handler alone.
    let (information, context) = unsafe { (&*information, &mut *context) };

    // It shows whether the simulator has stepped the thread. A program could find it on its stack.
    context.registers[LAST_TRAP] = 0;

    match information.code {
        SYS_USER_DISPATCH => {}
        CODE_OF_SPIN => return threads::sleep_in_loop(context),
        _ => link::refuse_without_baton(),
    }

    let registers = &context.registers;
    let arguments = [RDI, RSI, RDX, R10, R8, R9].map(|index| registers[index]);

    // SAFETY: these are the registers of the program's `syscall` instruction.
    let call = unsafe { Call::new(registers[RAX], arguments) };
    let result = dispatch::handle_call(&call, context);
    context.registers[RAX] = kernel::encode_result(result).cast_unsigned();
}

unsafe extern "C" fn on_fault(
    signal: i32,
    information: *mut SignalInformation,
    context: *mut Context,
) {
    // SAFETY: the kernel has put both on the stack, for this handler alone.
    if unsafe { (*information).code == FROM_KERNEL && (*context).emulate_cycle_counter() } {
        return;
    }

    let action = with(|process| {
        let action = process.fault_action;
        if action.flags & SA_RESETHAND != 0 {
            process.fault_action = SignalAction::default();
        }
        action
    });

    if action.handler > SIG_IGN {
        // SAFETY: the program has installed this handler for this signal.
        return unsafe {
            core::mem::transmute::<usize, Handler>(action.handler)(signal, information, context)
        };
    }

    with(|process| processes::die(process, signal));
}

impl Context {
    pub(crate) fn set_stack_pointer(&mut self, address: usize) {
        self.registers[RSP] = address;
    }

    pub(crate) fn find_top_of_stack(&self) -> Kept<StackTop> {
        // SAFETY: above each stack are the arguments of the process, or the storage of the thread. The
        // frames stay while the thread waits for its child.
        unsafe { Kept::new(self.registers[RSP]) }
    }

    /// Executes `clone`. When the new thread gets `baton`, it continues from this context.
    pub(crate) fn start_thread(&self, request: &CloneRequest, baton: Baton) -> Result {
        let [flags, stack, tls] = [request.flags(), request.stack(), request.storage()];

        let mut registers = self.registers;
        registers[RSP] = stack;
        let thread = Box::into_raw(Box::new(NewThread { baton, registers }));

        // SAFETY: the program has prepared the stack and the storage for this call.
        unsafe { kernel::clone_thread([flags, stack, tls], begin_thread, thread) }
    }

    /// Returns false unless the instruction is `rdtsc` or `rdtscp`. A cycle takes a nanosecond.
    fn emulate_cycle_counter(&mut self) -> bool {
        // SAFETY: the thread was executing the instruction at this address, which is at least that long.
        let read = |index: usize| unsafe { Pointer::<u8>::new(self.registers[RIP] + index) }.read();

        let size = match read(0).ok().filter(|byte| *byte == 0x0f).map(|_| read(1)) {
            Some(Ok(0x31)) => 2,
            Some(Ok(0x01)) if read(2) == Ok(0xf9) => {
                self.registers[RCX] = 0;
                3
            }
            _ => return false,
        };

        let cycles = time::read_clock(ClockKind::Monotonic) as usize;
        self.registers[RAX] = cycles & 0xffff_ffff;
        self.registers[RDX] = cycles >> 32;
        self.registers[RIP] += size;
        true
    }
}

unsafe extern "C" fn begin_thread(thread: *mut NewThread) -> ! {
    // SAFETY: the parent no longer uses the box. It is freed only with the baton.
    let thread = unsafe { Box::from_raw(thread) };
    thread.baton.wait();

    let registers = thread.registers;
    drop(thread);
    kernel::trap_system_calls().expect("the parent traps its calls too");

    // SAFETY: the thread continues as `clone` returns in a new thread: with the result 0, and with
    // the parent's registers except for `rcx` and `r11`. Nothing on this stack needs a destructor.
    unsafe {
        asm!(
            "mov r8, [rax]",
            "mov r9, [rax + 8]",
            "mov r10, [rax + 16]",
            "mov r12, [rax + 32]",
            "mov r13, [rax + 40]",
            "mov r14, [rax + 48]",
            "mov r15, [rax + 56]",
            "mov rdi, [rax + 64]",
            "mov rsi, [rax + 72]",
            "mov rbp, [rax + 80]",
            "mov rbx, [rax + 88]",
            "mov rdx, [rax + 96]",
            "mov rcx, [rax + 128]",
            "mov rsp, [rax + 120]",
            "xor eax, eax",
            "jmp rcx",
            in("rax") &raw const registers,
            options(noreturn),
        )
    }
}
