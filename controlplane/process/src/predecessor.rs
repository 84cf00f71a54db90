//! Waits for what a killed predecessor still holds. `kill` returns before the kernel has closed the files and sockets of
//! the process, so a server that is started right afterwards can find its data directory locked and its ports taken.

use crate::limits::{RELEASE_POLL_MS, RELEASE_WAIT_MS_MAX};
use std::time::Duration;
use tokio::time::Instant;

/// Repeats `acquire` while it fails with an error that `is_held`, for at most [`RELEASE_WAIT_MS_MAX`].
pub(crate) async fn acquire_when_released<T, E, Fut>(
    acquire: impl Fn() -> Fut,
    is_held: impl Fn(&E) -> bool,
) -> Result<T, E>
where
    Fut: Future<Output = Result<T, E>>,
{
    let deadline = Instant::now() + Duration::from_millis(RELEASE_WAIT_MS_MAX);
    loop {
        match acquire().await {
            Err(error) if is_held(&error) && Instant::now() < deadline => {}
            result => return result,
        }
        tokio::time::sleep(Duration::from_millis(RELEASE_POLL_MS)).await;
    }
}
