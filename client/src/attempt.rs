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
//! silent node turns out never to have opened.

use crate::error::is_transport;
use crate::pool::{Picked, Pool};
use crate::retry;
use crate::sign_in::Channel;
use futures::StreamExt;
use futures::future::select;
use futures::stream::FuturesUnordered;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::{may_have_happened, never_sent};
use phoenixmldb_types::Code;
use std::future::Future;
use std::pin::pin;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

/// Silence of a node after which its health is checked. Most calls are answered by then.
const SILENCE: Duration = Duration::from_millis(100);

/// Longest time between two looks at a node that works on a call.
const SILENCE_MAX: Duration = Duration::from_millis(800);

/// Longest wait for the health check: a round trip to another continent.
const REPLY_LIMIT: Duration = Duration::from_millis(200);

/// The end of an attempt.
pub(crate) struct Answer<T> {
    /// The node that has answered, or that was the last to fail.
    pub(crate) node: Picked,
    pub(crate) result: Result<T, Status>,
    /// The node accepted the call and was silent, as opposed to a refused connection.
    pub(crate) is_mute: bool,
    /// The call was also sent to another node, which may have carried it out or may still do so.
    pub(crate) is_open_elsewhere: bool,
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
    pub(crate) async fn silence(&self, node: &str, channel: Channel) {
        let (mut health, mut pause) = (HealthClient::new(channel), SILENCE);
        loop {
            let since = Instant::now();
            tokio::time::sleep(pause).await;
            if !self.heard_since(node, since) {
                // The connection of the call may be congested, and the second one may have to be opened first.
                let second = async {
                    if let Some(channel) = self.probe_channel(node)
                        && !HealthClient::new(channel)
                            .check(HealthCheckRequest::default())
                            .await
                            .is_err_and(|status| is_transport(&status))
                    {
                        return;
                    }
                    std::future::pending::<()>().await;
                };
                let either = select(Box::pin(health.check(HealthCheckRequest::default())), Box::pin(second));
                if tokio::time::timeout(REPLY_LIMIT, either).await.is_err() {
                    return;
                }
            }
            pause = (2 * pause).min(SILENCE_MAX);
        }
    }

    /// Sends a call to a node. While the node is silent, the call is also sent to others as `hedging` allows.
    pub(crate) async fn ask<T, F, Fut>(&self, node: Picked, hedging: Hedging, call: &F) -> Answer<T>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<T, Status>>,
    {
        let send = |node: Picked| {
            let answer = call(node.channel.clone());
            async move { (node, answer.await) }
        };
        // The nodes that were asked, in the form that `pick` takes.
        let mut asked = vec![(node.address.clone(), String::new())];
        let (mut mute, mut newest) = (Vec::new(), Some((node.address.clone(), node.channel.clone())));
        let mut answers = FuturesUnordered::from_iter([send(node)]);
        let mut is_open_elsewhere = false;
        loop {
            let answer = {
                let silence = pin!(async {
                    match &newest {
                        Some((address, channel)) => self.silence(address, channel.clone()).await,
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
            if let Some((node, result)) = answer {
                let lost = result.as_ref().err().filter(|status| is_transport(status));
                let elsewhere =
                    result.as_ref().err().map(PublicError::from).filter(|error| error.code == Code::NotLeader);
                if answers.is_empty() || (lost.is_none() && elsewhere.is_none()) {
                    let is_mute = mute.contains(&node.address) && lost.is_some_and(|status| !never_sent(status));
                    if hedging == Hedging::Write && !answers.is_empty() && result.as_ref().is_err_and(claims_rejection)
                    {
                        // A connection that is still being opened fails within this time, and proves that nothing was sent.
                        let until = Instant::now() + self.connect_timeout();
                        while let Ok(Some((other, late))) = tokio::time::timeout_at(until, answers.next()).await {
                            let Err(status) = &late else {
                                return Answer { node: other, result: late, is_mute: false, is_open_elsewhere };
                            };
                            is_open_elsewhere |= may_have_happened(status);
                            if is_transport(status) {
                                self.failed(&other.address);
                            }
                        }
                    }
                    is_open_elsewhere |= hedging == Hedging::Write && !answers.is_empty();
                    return Answer { node, result, is_mute, is_open_elsewhere };
                }
                is_open_elsewhere |= hedging == Hedging::Write && result.as_ref().is_err_and(may_have_happened);
                // This node cannot answer, but another one that was asked still may, such as the node of a transaction.
                if lost.is_some() {
                    self.failed(&node.address);
                }
                hint = elsewhere.and_then(|error| error.get("leader_address").map(str::to_owned));
                if hint.is_none() {
                    continue;
                }
            } else if let Some((address, _)) = newest.take() {
                self.hangs(&address);
                mute.push(address);
            }
            let other = self.pick(hint.as_deref(), &asked);
            if hedging != Hedging::Never && !asked.iter().any(|(address, _)| *address == other.address) {
                asked.push((other.address.clone(), String::new()));
                newest = Some((other.address.clone(), other.channel.clone()));
                answers.push(send(other));
            }
        }
    }
}
