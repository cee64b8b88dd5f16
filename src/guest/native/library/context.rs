//! The state with which a thread continues after its trap, and the frames of signals that hold such a
//! state (`arch/x86/kernel/signal_64.c` of Linux).

use core::arch::asm;
use core::mem::MaybeUninit;
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use crate::kernel::{self, Result};
use crate::layouts::{SignalAction, SignalContext, SignalInformation};
use crate::pointer::{Kept, Pointer};
use crate::processes::StackTop;
use crate::structures::CloneRequest;
use crate::wire::calls::numbers as nr;
use crate::wire::linux::{
    ARCH_SET_FS, FP_XSTATE_MAGIC1, REG_EFL, REG_ERR, REG_R8, REG_R9, REG_R10, REG_RAX, REG_RCX,
    REG_RDI, REG_RDX, REG_RIP, REG_RSI, REG_RSP,
};

/// Enough for AVX-512. A program gets no permission for AMX.
const MAX_VECTOR_BYTES: usize = 4_096;
/// The area of `fxsave`, whose end says whether that of `xsave` follows.
const LEGACY_VECTOR_BYTES: usize = 512;
const OFFSET_OF_EXTENSION: usize = 464;

/// A function may use so many bytes below its stack pointer.
pub(crate) const RED_ZONE_BYTES: usize = 128;
pub(crate) const SYSCALL_BYTES: usize = 2;

/// The real base of the segment `fs`.
static STORAGE: AtomicUsize = AtomicUsize::new(0);
static HAS_WRFSBASE: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Copy)]
#[repr(C, align(64))]
pub(crate) struct Context {
    /// The first `vector_bytes` are initialised.
    vectors: MaybeUninit<[u8; MAX_VECTOR_BYTES]>,
    vector_bytes: usize,
    /// The parts that `xrstor` loads, or 0 on a processor that has only `fxrstor`.
    vector_parts: u64,
    saved: SignalContext,
    /// The thread pointer.
    pub(crate) storage: usize,
}

/// Call this function before the first trap. `storage` is the present thread pointer.
pub(crate) fn prepare(storage: usize, has_wrfsbase: bool) {
    STORAGE.store(storage, Relaxed);
    HAS_WRFSBASE.store(has_wrfsbase, Relaxed);
}

/// Returns the stack pointer of the code that a real signal has interrupted.
pub(crate) fn find_stack_pointer(saved: &SignalContext) -> usize {
    saved.registers[REG_RSP]
}

impl Context {
    /// # Safety
    /// `saved` must come from the frame of a signal, and the frame must still exist.
    pub(crate) unsafe fn load(&mut self, saved: &SignalContext) {
        self.saved = *saved;
        self.storage = STORAGE.load(Relaxed);

        // SAFETY: a frame has at least the area of `fxsave`.
        let extension = unsafe { Pointer::<[u32; 4]>::new(saved.vectors + OFFSET_OF_EXTENSION) };
        (self.vector_bytes, self.vector_parts) = match extension.read() {
            Ok([FP_XSTATE_MAGIC1, size, low, high]) => {
                (size as usize, u64::from(high) << 32 | u64::from(low))
            }
            _ => (LEGACY_VECTOR_BYTES, 0),
        };
        assert!(self.vector_bytes <= MAX_VECTOR_BYTES);

        let source = core::ptr::with_exposed_provenance::<u8>(saved.vectors);
        // SAFETY: the frame has so many bytes, and they fit.
        unsafe { source.copy_to(self.vectors.as_mut_ptr().cast(), self.vector_bytes) };
    }

    /// The details would show whether the simulator has stepped the thread.
    pub(crate) fn forget_last_fault(&mut self) {
        self.saved.registers[REG_ERR..].fill(0);
    }

    /// Returns the number and the arguments of a system call.
    pub(crate) fn read_call(&self) -> (usize, [usize; 6]) {
        let registers = &self.saved.registers;
        let arguments =
            [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9].map(|index| registers[index]);
        (registers[REG_RAX], arguments)
    }

    pub(crate) fn set_result(&mut self, result: Result) {
        self.saved.registers[REG_RAX] = kernel::encode_result(result).cast_unsigned();
    }

    pub(crate) fn next_instruction(&self) -> usize {
        self.saved.registers[REG_RIP]
    }

    pub(crate) fn skip(&mut self, bytes: usize) {
        self.saved.registers[REG_RIP] += bytes;
    }

    /// The thread must have just made a system call, whose result is not set.
    pub(crate) fn repeat_call(&mut self) {
        self.saved.registers[REG_RIP] -= SYSCALL_BYTES;
    }

    pub(crate) fn stack_pointer(&self) -> usize {
        self.saved.registers[REG_RSP]
    }

    /// Continues as the child of `clone`.
    pub(crate) fn follow_request(&mut self, request: &CloneRequest) {
        if request.stack() != 0 {
            self.saved.registers[REG_RSP] = request.stack();
        }
        self.storage = request.find_storage().unwrap_or(self.storage);
    }

    pub(crate) fn find_top_of_stack(&self) -> Kept<StackTop> {
        // SAFETY: above each stack are the arguments of the process, or the storage of the thread. The
        // frames stay while the thread waits for its child.
        unsafe { Kept::new(self.stack_pointer()) }
    }

    /// Returns false unless the instruction is `rdtsc` or `rdtscp`.
    pub(crate) fn emulate_cycle_counter(&mut self, read_cycles: impl FnOnce() -> u64) -> bool {
        let address = self.next_instruction();

        // SAFETY: the thread was executing the instruction at this address, which is at least that long.
        let read = |index: usize| unsafe { Pointer::<u8>::new(address + index) }.read();

        let size = match read(0).ok().filter(|byte| *byte == 0x0f).map(|_| read(1)) {
            Some(Ok(0x31)) => 2,
            Some(Ok(0x01)) if read(2) == Ok(0xf9) => {
                self.saved.registers[REG_RCX] = 0;
                3
            }
            _ => return false,
        };

        let cycles = read_cycles() as usize;
        self.saved.registers[REG_RAX] = cycles & 0xffff_ffff;
        self.saved.registers[REG_RDX] = cycles >> 32;
        self.skip(size);
        true
    }

    /// Saves this state in a frame below `top`, and continues in the handler of `action` instead. Its
    /// return restores the mask `blocked`, and `signal_stack`.
    pub(crate) fn call_handler(
        &mut self,
        top: usize,
        action: &SignalAction,
        information: &SignalInformation,
        (blocked, signal_stack): (u64, [usize; 3]),
    ) {
        /// The flags of direction, single steps and resumption.
        const CLEARED_FLAGS: usize = 0x1_0500;

        let vectors = top.wrapping_sub(self.vector_bytes) & !63;
        let details = vectors.wrapping_sub(size_of::<SignalInformation>());
        let saved = details.wrapping_sub(size_of::<SignalContext>());
        let frame = saved.wrapping_sub(size_of::<usize>());

        // SAFETY: the program has offered this stack for the handler. If it has not, it crashes.
        unsafe {
            let target = core::ptr::with_exposed_provenance_mut::<u8>(vectors);
            target.copy_from(self.vectors.as_ptr().cast(), self.vector_bytes);

            Pointer::new(details).write_optional(*information);
            Pointer::new(frame).write_optional(action.restorer);
            Pointer::new(saved).write_optional(SignalContext {
                signal_stack,
                vectors,
                reserved: [0; 8],
                blocked,
                ..self.saved
            });
        }

        let registers = &mut self.saved.registers;
        registers[REG_RDI] = information.signal as usize;
        registers[REG_RSI] = details;
        registers[REG_RDX] = saved;
        registers[REG_RAX] = 0;
        registers[REG_RSP] = frame;
        registers[REG_RIP] = action.handler;
        registers[REG_EFL] &= !CLEARED_FLAGS;
        self.reset_floating_point();
    }

    /// Serves `rt_sigreturn`. Returns what `call_handler` has saved, and the register of the result.
    pub(crate) fn leave_handler(&mut self) -> Result<((u64, [usize; 3]), usize)> {
        // SAFETY: the program has made the call with its stack pointer at such a frame.
        let saved = unsafe { Pointer::<SignalContext>::new(self.stack_pointer()) }.read()?;
        let storage = self.storage;

        // SAFETY: the frame is still on the stack of the program.
        unsafe { self.load(&saved) };
        self.storage = storage;
        Ok((
            (saved.blocked, saved.signal_stack),
            saved.registers[REG_RAX],
        ))
    }

    /// Leaves the library. `rt_sigreturn` would do the same, and double the cost of a trap.
    pub(crate) fn resume(&self) -> ! {
        set_storage(self.storage);

        // SAFETY: this is a state in which the program was, or one that it has asked for. No frame of the
        // library remains in use.
        unsafe {
            asm!(
                "test rax, rax",
                "jz 2f",
                "mov rdx, rax",
                "shr rdx, 32",
                "xrstor64 [rsi]",
                "jmp 3f",
                "2:",
                "fxrstor64 [rsi]",
                "3:",
                "mov eax, ss",
                "push rax",
                "push qword ptr [rdi + 120]",
                "push qword ptr [rdi + 136]",
                "mov eax, cs",
                "push rax",
                "push qword ptr [rdi + 128]",
                "mov r8, [rdi]",
                "mov r9, [rdi + 8]",
                "mov r10, [rdi + 16]",
                "mov r11, [rdi + 24]",
                "mov r12, [rdi + 32]",
                "mov r13, [rdi + 40]",
                "mov r14, [rdi + 48]",
                "mov r15, [rdi + 56]",
                "mov rsi, [rdi + 72]",
                "mov rbp, [rdi + 80]",
                "mov rbx, [rdi + 88]",
                "mov rdx, [rdi + 96]",
                "mov rax, [rdi + 104]",
                "mov rcx, [rdi + 112]",
                "mov rdi, [rdi + 64]",
                "iretq",
                in("rax") self.vector_parts,
                in("rsi") self.vectors.as_ptr(),
                in("rdi") &raw const self.saved.registers,
                options(noreturn),
            )
        }
    }

    /// A handler begins with the usual rounding, and with an empty stack of the x87.
    fn reset_floating_point(&mut self) {
        const CONTROL_OF_X87: u64 = 0x37f;
        const CONTROL_OF_SSE: u32 = 0x1f80;

        let area = self.vectors.as_mut_ptr().cast::<u64>();
        // SAFETY: both fields lie in the area of `fxsave`.
        unsafe {
            area.write(CONTROL_OF_X87);
            area.add(3).cast::<u32>().write(CONTROL_OF_SSE);
        }
    }
}

fn set_storage(storage: usize) {
    if STORAGE.load(Relaxed) == storage {
        return;
    }
    STORAGE.store(storage, Relaxed);

    // SAFETY: the library has no storage of threads.
    unsafe {
        if HAS_WRFSBASE.load(Relaxed) {
            asm!("wrfsbase {}", in(reg) storage, options(nostack, preserves_flags));
        } else {
            let _ = kernel::syscall(nr::arch_prctl, [ARCH_SET_FS as usize, storage]);
        }
    }
}
