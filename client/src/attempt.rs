//! One attempt of a call. A process that hangs still accepts connections, and only seconds later the connection breaks.
//! So the call is sent to another node as well when the first one is silent, and the first answer counts.
//!
//! ```text
//!  call ─► node1      100 ms without any answer from it ─► health check ─► 200 ms without an answer ─► call ─► node2, and so on
//! ```
//!
//! A node that answers the health check is working on the call, and is waited for.
//!
//! A silent node may have received a write. So another node's rejection of that write is definite only if the connection to the
//! silent node turns out never to have opened. To keep that case rare, a write goes to one of several nodes only after the node has
//! answered a check or a call.

use crate::connection::Connection;
use crate::error::is_transport;
use crate::incarnation::is_wrong_cluster;
use crate::pool::Pool;
use crate::retry;
use crate::sign_in::Channel;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::{may_have_happened, never_sent};
use phoenixmldb_types::Code;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// Silence of a node after which its health is checked. Most calls are answered by then.
const SILENCE: Duration = Duration::from_millis(100);

/// Longest time between two looks at a node that works on a call.
const SILENCE_MAX: Duration = Duration::from_millis(800);

/// The end of an attempt.
pub(crate) struct Answer<T> {
    /// The node that has answered, or that was the last to fail.
    pub(crate) node: Arc<Connection>,
    pub(crate) result: Result<T, Status>,
    /// The node accepted the call and was silent, as opposed to a refused connection.
    pub(crate) is_mute: bool,
    /// This node, or another one that a write was also sent to, may have carried out the call or may still do so.
    pub(crate) is_open: bool,
}

/// Whether a call is also sent to other nodes while the first one is silent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hedging {
    Never,
    /// The call changes nothing.
    Read,
    /// The cluster applies the call once, however many nodes receive it.
    Write,
}

/// Whether the client may end up reporting this status as proof that a write was not applied.
fn claims_rejection(status: &Status) -> bool {
    let error = PublicError::from(status);
    !may_have_happened(status) && !retry::settles(error.code) && !retry::passes(&error)
}

impl Pool {
    /// Returns when a node has fallen silent and does not answer a health check. A node may answer other calls first, and stand
    /// still after that. So it is looked at again, less and less often.
    pub(crate) async fn silence(&self, node: &Connection) {
        let mut pause = SILENCE;
        loop {
            let since = Instant::now();
            tokio::time::sleep(pause).await;
            let is_unheard = || !self.heard_since(&node.address, since);
            if is_unheard() && !node.answers_probe(since).await && is_unheard() {
                return;
            }
            pause = (2 * pause).min(SILENCE_MAX);
        }
    }

    /// Whether a call has to wait for a check of the node.
    fn needs_check(&self, node: &Connection, hedging: Hedging) -> bool {
        !node.is_confirmed() && (!node.is_seed || (hedging == Hedging::Write && self.has_several_nodes()))
    }

    /// Returns when the call should go to another node as well. A write that still waits for the check of its node has
    /// not been sent, so it can move on sooner.
    async fn overdue(&self, node: &Connection, hedging: Hedging) {
        if hedging == Hedging::Write && self.needs_check(node, hedging) {
            tokio::time::sleep(SILENCE).await;
            if !node.is_confirmed() {
                return;
            }
        }
        self.silence(node).await;
    }

    /// Sends a call to one node, after its check if it needs one. `in_flight` counts the call while it is sent and has no
    /// answer.
    async fn send<T, F, Fut>(
        &self,
        node: Arc<Connection>,
        hedging: Hedging,
        call: &F,
        in_flight: &AtomicUsize,
    ) -> Answer<T>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<T, Status>>,
    {
        let confirmed = if self.needs_check(&node, hedging) { node.confirm().await } else { Ok(()) };
        let was_sent = confirmed.is_ok();
        let status = match confirmed {
            Ok(()) => {
                in_flight.fetch_add(1, Ordering::Relaxed);
                let result = call(node.channel.clone()).await;
                in_flight.fetch_sub(1, Ordering::Relaxed);
                match result {
                    Ok(value) => return Answer { node, result: Ok(value), is_mute: false, is_open: false },
                    Err(status) => status,
                }
            }
            Err(status) => status,
        };
        if is_wrong_cluster(&status) {
            self.found_other_cluster(&node).await;
        }
        Answer { node, is_open: was_sent && may_have_happened(&status), result: Err(status), is_mute: false }
    }

    /// Sends a call to a node. While the node is silent, the call is also sent to others as `hedging` allows.
    pub(crate) async fn ask<T, F, Fut>(&self, node: Arc<Connection>, hedging: Hedging, call: &F) -> Answer<T>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<T, Status>>,
    {
        let in_flight = AtomicUsize::new(0);
        let is_write_in_flight = || hedging == Hedging::Write && in_flight.load(Ordering::Relaxed) > 0;
        // The nodes that were asked, in the form that `pick` takes.
        let mut asked = vec![(node.address.clone(), String::new())];
        let (mut mute, mut newest) = (Vec::new(), Some(node.clone()));
        let mut answers = FuturesUnordered::from_iter([self.send(node, hedging, call, &in_flight)]);
        let mut is_open_elsewhere = false;
        loop {
            let answer = {
                let silence = pin!(async {
                    match &newest {
                        Some(node) => self.overdue(node, hedging).await,
                        None => std::future::pending().await,
                    }
                });
                tokio::select! {
                    biased;
                    Some(answer) = answers.next() => Some(answer),
                    () = silence => None,
                }
            };
            let mut hint = None;
            if let Some(Answer { node, result, is_open, .. }) = answer {
                let lost = result.as_ref().err().filter(|status| is_transport(status));
                let is_unusable = lost.is_some() || result.as_ref().is_err_and(is_wrong_cluster);
                let elsewhere =
                    result.as_ref().err().map(PublicError::from).filter(|error| error.code == Code::NotLeader);
                if answers.is_empty() || (!is_unusable && elsewhere.is_none()) {
                    let is_mute = mute.contains(&node.address) && lost.is_some_and(|status| !never_sent(status));
                    if is_write_in_flight() && result.as_ref().is_err_and(claims_rejection) {
                        // A connection that is still being opened usually fails within this time, and proves that nothing was sent.
                        let until = Instant::now() + self.connect_timeout();
                        while is_write_in_flight()
                            && let Ok(Some(late)) = tokio::time::timeout_at(until, answers.next()).await
                        {
                            let Err(status) = &late.result else { return late };
                            is_open_elsewhere |= late.is_open;
                            if is_transport(status) {
                                self.failed(&late.node.address);
                            }
                        }
                    }
                    return Answer {
                        node,
                        result,
                        is_mute,
                        is_open: is_open || is_open_elsewhere || is_write_in_flight(),
                    };
                }
                is_open_elsewhere |= hedging == Hedging::Write && is_open;
                // This node cannot answer, but another one that was asked still may, such as the node of a transaction.
                if lost.is_some() {
                    self.failed(&node.address);
                }
                hint = elsewhere.and_then(|error| error.get("leader_address").map(str::to_owned));
                // The earlier nodes are silent, so the next one takes the place of a newest node that is of no use.
                let was_newest = newest.take_if(|newest| is_unusable && Arc::ptr_eq(newest, &node)).is_some();
                if hint.is_none() && !was_newest {
                    continue;
                }
            } else if let Some(node) = newest.take() {
                self.hangs(&node.address);
                mute.push(node.address.clone());
            }
            let other = self.pick(hint.as_deref(), &asked);
            if hedging != Hedging::Never && !asked.iter().any(|(address, _)| *address == other.address) {
                asked.push((other.address.clone(), String::new()));
                newest = Some(other.clone());
                answers.push(self.send(other, hedging, call, &in_flight));
            }
        }
    }
}
