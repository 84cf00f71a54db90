//! How a simulated connection fails.

use std::io::{Error, ErrorKind};
use tokio::sync::watch;
use tonic::Status;

pub(super) fn refused() -> Status {
    Status::from_error(Box::new(tonic::ConnectError(Box::new(Error::from(ErrorKind::ConnectionRefused)))))
}

pub(super) fn reset() -> Status {
    Status::from_error(Box::new(Error::from(ErrorKind::ConnectionReset)))
}

pub(super) async fn until_ended(mut has_ended: watch::Receiver<bool>) {
    drop(has_ended.wait_for(|has_ended| *has_ended).await);
}
