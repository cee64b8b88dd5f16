//! Lets a thread run the handlers of its signals when it leaves the library, as Linux does when a thread
//! leaves the kernel. A handler thus sees, and can change, the state of the program itself.

use crate::context::{Context, RED_ZONE_BYTES};
use crate::kernel::{Errno, Result};
use crate::layouts::{SignalAction, SignalInformation};
use crate::model::signals::to_set;
use crate::pointer::Pointer;
use crate::processes;
use crate::signals;
use crate::state::{Process, with};
use crate::wire::linux::{
    MINSIGSTKSZ, SA_NODEFER, SA_ONSTACK, SA_RESETHAND, SA_RESTART, SIG_DFL, SIG_IGN, SS_AUTODISARM,
    SS_DISABLE, SS_ONSTACK,
};

/// The stack of `sigaltstack`. Its size is 0 if the thread has none.
#[derive(Clone, Copy, Default)]
pub(crate) struct SignalStack {
    start: usize,
    size: usize,
    disarms: bool,
}

impl SignalStack {
    fn contains(self, stack_pointer: usize) -> bool {
        !self.disarms && (1..=self.size).contains(&stack_pointer.wrapping_sub(self.start))
    }

    /// Returns a `stack_t`.
    fn encode(self) -> [usize; 3] {
        match self.size {
            0 => [0, SS_DISABLE, 0],
            size => [self.start, usize::from(self.disarms) * SS_AUTODISARM, size],
        }
    }

    fn decode([start, flags, size]: [usize; 3]) -> Result<Self> {
        let disarms = flags & SS_AUTODISARM != 0;

        match flags as u32 as usize & !SS_AUTODISARM {
            SS_DISABLE => Ok(SignalStack::default()),
            0 | SS_ONSTACK if size < MINSIGSTKSZ => Err(Errno::NOMEM),
            0 | SS_ONSTACK => Ok(SignalStack {
                start,
                size,
                disarms,
            }),
            _ => Err(Errno::INVAL),
        }
    }
}

pub(crate) fn sigaltstack(
    context: &Context,
    new: Option<[usize; 3]>,
    old: Pointer<'_, [usize; 3]>,
) -> Result {
    with(|process| {
        let stack = &mut process.running_thread().signal_stack;
        let is_in_use = stack.contains(context.stack_pointer());
        let [start, flags, size] = stack.encode();

        match new {
            Some(_) if is_in_use => return Err(Errno::PERM),
            Some(new) => *stack = SignalStack::decode(new)?,
            None => {}
        }

        old.write_optional([start, flags | (usize::from(is_in_use) * SS_ONSTACK), size]);
        Ok(0)
    })
}

pub(crate) fn rt_sigreturn(context: &mut Context) -> Result {
    let ((blocked, stack), result) = context.leave_handler()?;

    with(|process| {
        signals::block(process, blocked);

        let thread = process.running_thread();
        thread.signal_stack = SignalStack::decode(stack).unwrap_or(thread.signal_stack);
    });
    Ok(result)
}

/// Ends a system call, or lets the thread repeat it after its handlers.
pub(crate) fn end_call(context: &mut Context, result: Result) {
    with(|process| {
        // The mask of a call such as `ppoll` admits only the signal that has interrupted it.
        if !matches!(result, Err(Errno::RESTART | Errno::INTR)) {
            restore_mask(process);
        }

        let first = take_due(process);
        let may_restart = first.is_none_or(|(action, _)| action.flags & SA_RESTART != 0);
        match result {
            Err(Errno::RESTART) if may_restart => context.repeat_call(),
            Err(Errno::RESTART) => context.set_result(Err(Errno::INTR)),
            _ => context.set_result(result),
        }

        match first {
            Some((action, information)) => call_handler(process, context, &action, &information),
            None => restore_mask(process),
        }
        call_handlers(process, context);
    });
}

pub(crate) fn deliver(context: &mut Context) {
    with(|process| call_handlers(process, context));
}

/// A fault cannot be blocked or ignored.
pub(crate) fn deliver_fault(context: &mut Context, information: &SignalInformation) {
    with(|process| {
        let signal = information.signal;
        let action = *process.find_action(signal);

        let is_blocked = process.running_thread().blocked_signals & to_set(signal) != 0;
        if is_blocked || action.handler <= SIG_IGN {
            processes::die(process, signal);
        }
        call_handler(process, context, &action, information);
    });
}

/// The handler of the last signal runs first.
fn call_handlers(process: &mut Process, context: &mut Context) {
    while let Some((action, information)) = take_due(process) {
        call_handler(process, context, &action, &information);
    }
}

/// Returns the next signal that has a handler. Any other one is ignored, or ends the process.
fn take_due(process: &mut Process) -> Option<(SignalAction, SignalInformation)> {
    while signals::is_due(process) {
        let unblocked = !process.running_thread().blocked_signals;
        let information = signals::take_pending(process, unblocked)?;
        let action = *process.find_action(information.signal);

        match action.handler {
            _ if signals::is_ignored(process, information.signal) => {}
            SIG_DFL => processes::die(process, information.signal),
            _ => return Some((action, information)),
        }
    }
    None
}

fn call_handler(
    process: &mut Process,
    context: &mut Context,
    action: &SignalAction,
    information: &SignalInformation,
) {
    if action.flags & SA_RESETHAND != 0 {
        process.find_action(information.signal).handler = SIG_DFL;
    }

    let thread = process.running_thread();
    let blocked = thread.blocked_signals;
    let stack = thread.signal_stack;
    let restored = (
        thread.mask_after_call.take().unwrap_or(blocked),
        stack.encode(),
    );

    let mut top = context.stack_pointer().wrapping_sub(RED_ZONE_BYTES);
    if action.flags & SA_ONSTACK != 0 && stack.size != 0 && !stack.contains(top) {
        top = stack.start.wrapping_add(stack.size);
    }
    if stack.disarms {
        thread.signal_stack = SignalStack::default();
    }

    let own = match action.flags & SA_NODEFER {
        0 => to_set(information.signal),
        _ => 0,
    };
    signals::block(process, blocked | action.mask | own);

    // The stack can be full.
    process.link.flush();
    context.call_handler(top, action, information, restored);
}

fn restore_mask(process: &mut Process) {
    if let Some(mask) = process.running_thread().mask_after_call.take() {
        signals::block(process, mask);
    }
}
