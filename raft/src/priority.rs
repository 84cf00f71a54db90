//! Raises the priority of the threads for which elections and writes wait, and lowers that of work which can wait.

/// Steps of `nice` above the rest of the process. Ten of them are worth about nine times the share of a core: with them a
/// cluster keeps two thirds of its rate beside eight busy programs on two cores, and half of it with five.
#[cfg(target_os = "linux")]
const STEPS: i32 = 10;

/// Steps of `nice` below the rest of the process for work that nobody waits for.
#[cfg(target_os = "linux")]
const STEPS_DOWN: i32 = 5;

/// Gives the calling thread a lower priority than the rest of the process. Meant for threads that are started for one piece of
/// work: without rights a thread cannot raise its priority again.
pub fn lower_priority() {
    #[cfg(target_os = "linux")]
    if let Ok(nice) = rustix::process::getpriority_process(Some(rustix::process::getpid())) {
        let _lowering_is_always_allowed = rustix::process::setpriority_process(None, nice + STEPS_DOWN);
    }
}

/// Does work on a thread of low priority, and waits for it. A simulation has one thread for everything, and does it there.
pub(crate) fn gently<R: Send>(work: impl FnOnce() -> R + Send) -> R {
    let flavor = tokio::runtime::Handle::try_current().map(|handle| handle.runtime_flavor());
    if !matches!(flavor, Ok(tokio::runtime::RuntimeFlavor::MultiThread)) {
        return work();
    }
    let mut work = Some(work);
    let mut run = || work.take().map(|work| work());
    let lowered = || {
        lower_priority();
        run()
    };
    let done = std::thread::scope(|scope| Some(std::thread::Builder::new().spawn_scoped(scope, lowered).ok()?.join()));
    // If no thread can be started, this one does the work at its own priority.
    let done = done.map_or_else(run, |done| done.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
    done.expect("the work runs on exactly one thread")
}

/// Gives the calling thread a higher priority than other threads of the machine.
///
/// One thread does the Raft work of all shards of a node, and a few answer all clients. A scheduler that is fair to each
/// thread gives them no more time than each of many busy programs. Without the right to raise priorities (root,
/// `CAP_SYS_NICE`, a limit for `nice`) nothing changes.
///
/// A new thread inherits the priority of the thread that starts it. So the steps count from the main thread, and
/// threads that are started by raised threads are raised no further.
pub fn raise_priority() {
    // On other systems this call would change the whole process.
    #[cfg(target_os = "linux")]
    if let Ok(nice) = rustix::process::getpriority_process(Some(rustix::process::getpid())) {
        let _unchanged_without_the_right = rustix::process::setpriority_process(None, nice - STEPS);
    }
}
