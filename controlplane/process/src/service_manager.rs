//! Reports the state of the process to systemd. Without `NOTIFY_SOCKET` in the environment, nothing is sent.

use crate::limits::SERVICE_STATUS_MS;
use crate::readiness::Readiness;
use parking_lot::Mutex;
use sd_notify::NotifyState;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// All clones share their state.
#[derive(Clone, Default)]
pub(crate) struct ServiceManager {
    /// Nothing is sent after `STOPPING=1`, which a later `READY=1` would contradict.
    is_stopping: Arc<Mutex<bool>>,
}

fn send(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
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
