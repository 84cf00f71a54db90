//! Reports the state of the process to systemd. Without `NOTIFY_SOCKET` in the environment, nothing is sent.

use crate::limits::SERVICE_STATUS_MS;
use crate::readiness::Readiness;
use parking_lot::Mutex;
use sd_notify::NotifyState;
use std::ffi::OsStr;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// All clones share their state.
#[derive(Clone, Default)]
pub(crate) struct ServiceManager {
    /// Nothing is sent after `STOPPING=1`, which a later `READY=1` would contradict.
    is_stopping: Arc<Mutex<bool>>,
}

/// A name that begins with `@` is in the abstract namespace. `sd_notify::notify` would take it for a path.
fn socket_address(name: &OsStr) -> std::io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}

fn send_to(socket: &OsStr, states: &[NotifyState<'_>]) -> std::io::Result<()> {
    let lines: Vec<String> = states.iter().map(|state| format!("{state}\n")).collect();
    UnixDatagram::unbound()?.send_to_addr(lines.concat().as_bytes(), &socket_address(socket)?).map(drop)
}

fn send(states: &[NotifyState<'_>]) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else { return };
    if let Err(error) = send_to(&socket, states) {
        tracing::warn!("cannot notify the service manager: {error}; check NOTIFY_SOCKET, or unset it");
    }
}

fn status(readiness: &Readiness) -> String {
    // Each line of a message is a separate assignment.
    readiness.reason().map_or_else(|| "ready".to_owned(), |reason| format!("not ready: {}", reason.replace('\n', " ")))
}

impl ServiceManager {
    fn notify(&self, states: &[NotifyState<'_>]) {
        let is_stopping = self.is_stopping.lock();
        if !*is_stopping {
            send(states);
        }
    }

    /// Reports that the ports are open, and from then on the reason of `/ready`. Waiting for a quorum instead would block
    /// `systemctl start` on the first node of a cluster.
    pub(crate) fn started(&self, readiness: Readiness) {
        if std::env::var_os("NOTIFY_SOCKET").is_none() {
            return;
        }
        let (manager, mut reported) = (self.clone(), status(&readiness));
        self.notify(&[NotifyState::Ready, NotifyState::Status(&reported)]);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(Duration::from_millis(SERVICE_STATUS_MS)).await;
                let current = status(&readiness);
                if current != reported {
                    manager.notify(&[NotifyState::Status(&current)]);
                    reported = current;
                }
            }
        });
    }

    pub(crate) fn stopping(&self) {
        if !std::mem::replace(&mut *self.is_stopping.lock(), true) {
            send(&[NotifyState::Stopping, NotifyState::Status("shutting down")]);
        }
    }

    /// Starts listening for SIGHUP.
    pub(crate) fn reloads(&self) -> Reloads {
        Reloads { manager: self.clone(), hangup: signal(SignalKind::hangup()).ok(), is_reloading: false }
    }
}

pub(crate) struct Reloads {
    manager: ServiceManager,
    hangup: Option<Signal>,
    is_reloading: bool,
}

impl Reloads {
    /// Reports that the previous reload is complete, and waits for the next request. Cancel safe.
    pub(crate) async fn next(&mut self) {
        if std::mem::take(&mut self.is_reloading) {
            self.manager.notify(&[NotifyState::Ready]);
        }
        let Some(hangup) = &mut self.hangup else { return std::future::pending().await };
        hangup.recv().await;
        self.is_reloading = true;
        // Units of `Type=notify-reload` match the message to their signal by its time.
        let states: Vec<_> =
            [NotifyState::Reloading].into_iter().chain(NotifyState::monotonic_usec_now().ok()).collect();
        self.manager.notify(&states);
    }

    /// Answers every request, for a node that has nothing to reload.
    pub(crate) async fn acknowledge(mut self) {
        loop {
            self.next().await;
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::os::linux::net::SocketAddrExt;

    #[test]
    fn a_socket_in_the_abstract_namespace_is_notified() {
        let name = format!("phoenixmldb-test-{}", uuid::Uuid::new_v4());
        let manager = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        send_to(OsStr::new(&format!("@{name}")), &[NotifyState::Ready, NotifyState::Status("ready")]).unwrap();
        let mut message = [0; 64];
        let length = manager.recv(&mut message).unwrap();
        assert_eq!(&message[..length], b"READY=1\nSTATUS=ready\n");
    }
}
