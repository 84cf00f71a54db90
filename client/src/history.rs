//! What the failed attempts of one call have shown: whether another attempt can help, and which error the caller gets.

use crate::attempt::Hedging;
use crate::error::{self, ClientError};
use crate::incarnation::is_wrong_cluster;
use crate::retry;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::leaves_open;
use phoenixmldb_types::Code;
use std::time::Duration;
use tonic::Status;

/// Whether a call can be repeated after its answer was lost.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The call changes nothing. It is repeated, and the last answer counts.
    None,
    /// The same for a call that reports the state of a node. That the node is starting is an answer, and not waited out.
    Report,
    /// A write with a number. It is repeated, and the cluster applies it once.
    Once,
    /// The same for a call that creates or deletes a container. Here `CONTAINER_NOT_FOUND` is an answer of the cluster,
    /// and not of a single node that has not heard of the container yet.
    OnceToContainer,
    /// The same for a write that comes as a stream. It may take minutes, and keeps its node too busy to be asked how it is.
    OnceAsStream,
    /// The cluster could not tell a repetition from a new call. It is not repeated.
    Unknown,
}

impl Effect {
    pub(crate) const fn hedging(self) -> Hedging {
        match self {
            Self::None | Self::Report => Hedging::Read,
            Self::Once | Self::OnceToContainer => Hedging::Write,
            Self::Unknown | Self::OnceAsStream => Hedging::Never,
        }
    }
}

/// One failed attempt.
pub(crate) struct Failure {
    pub(crate) node: String,
    pub(crate) error: PublicError,
    /// No node of the cluster has answered at this address.
    pub(crate) is_unreachable: bool,
    /// The call has not failed on this node before.
    pub(crate) is_first: bool,
    /// Another attempt is safe, and may succeed.
    pub(crate) is_retryable: bool,
    /// The cause goes away by itself, so waiting for it uses up no retry.
    pub(crate) passes: bool,
}

/// Whether a standby has refused the call while the role of the primary moves.
fn is_changing_role(error: &PublicError) -> bool {
    error.code == Code::Standby && error.get("changing") == Some("true")
}

pub(crate) struct History {
    effect: Effect,
    /// The address and the reason of each failed attempt.
    pub(crate) tried: Vec<(String, String)>,
    /// An attempt may have been carried out.
    pub(crate) is_open: bool,
    /// A node has accepted a connection and was silent.
    pub(crate) is_mute: bool,
    /// What a node has said of the cluster. That tells more than a node after it that is down.
    outage: Option<(PublicError, String)>,
    /// The node whose last refusal is being waited out.
    awaited: Option<String>,
    /// A node has said that it is starting.
    is_starting: bool,
}

impl History {
    pub(crate) const fn new(effect: Effect) -> Self {
        Self {
            effect,
            tried: Vec::new(),
            is_open: false,
            is_mute: false,
            outage: None,
            awaited: None,
            is_starting: false,
        }
    }

    pub(crate) fn add(&mut self, node: &str, status: &Status) -> Failure {
        let error = PublicError::from(status);
        let is_unreachable = error::is_transport(status) || is_wrong_cluster(status);
        let is_first = self.tried.iter().all(|(address, _)| address != node);
        self.tried.push((node.to_owned(), if is_unreachable { error::root(status) } else { error.message.clone() }));
        // A status without details is not from a node, but from a proxy, or from a broken connection.
        let is_refusal = !is_unreachable && !status.details().is_empty();
        if is_refusal && retry::is_outage(error.code) {
            self.outage = Some((error.clone(), node.to_owned()));
        }
        let passes = if is_refusal && self.waits_out(&error) {
            self.awaited = Some(node.to_owned());
            true
        } else {
            // A node that is down does not end the wait for another.
            self.awaited.take_if(|awaited| !is_unreachable || awaited == node);
            self.awaited.is_some()
        };
        let is_retryable = match self.effect {
            Effect::None | Effect::Report | Effect::Once | Effect::OnceAsStream | Effect::OnceToContainer => {
                is_unreachable || retry::is_retryable(&error) || is_changing_role(&error)
            }
            Effect::Unknown => matches!(error.code, Code::NotLeader | Code::Forming),
        };
        Failure { node: node.to_owned(), error, is_unreachable, is_first, is_retryable, passes }
    }

    fn waits_out(&mut self, error: &PublicError) -> bool {
        if error.code == Code::Forming {
            self.is_starting = self.effect != Effect::Report;
            return self.is_starting;
        }
        // A node that has just started needs a moment to find the others.
        retry::passes(error) || is_changing_role(error) || (self.is_starting && retry::is_from_minority(error))
    }

    /// The last refusal that is about the cluster, unless an attempt may have been carried out.
    fn definite_outage(&self) -> Option<ClientError> {
        let (error, node) = self.outage.clone().filter(|_| !self.is_open)?;
        Some(ClientError::Refused { error: Box::new(error), node, attempts: self.tried.len() })
    }

    /// The error of a call whose deadline leaves no time for another attempt. A timeout would hide both the reason and
    /// the fact that nothing was applied.
    pub(crate) fn into_late_error(self, after: Duration) -> ClientError {
        self.definite_outage().unwrap_or(ClientError::Timeout { after, tried: self.tried })
    }

    /// The error of a call that ends with the attempt `last`.
    pub(crate) fn into_error(self, last: Failure, after: Duration) -> ClientError {
        let Failure { node, error, is_unreachable, .. } = last;
        if is_unreachable && self.is_mute {
            return self.into_late_error(after);
        }
        if is_unreachable {
            return self.definite_outage().unwrap_or(ClientError::Unreachable { tried: self.tried });
        }
        let settles = retry::settles(error.code) || leaves_open(error.code);
        let is_told = match self.effect {
            Effect::None | Effect::Report | Effect::Unknown => true,
            Effect::Once | Effect::OnceAsStream => settles,
            Effect::OnceToContainer => settles || error.code == Code::ContainerNotFound,
        };
        let error = if self.is_open && !is_told { error::unknown(&self.tried) } else { error };
        ClientError::Refused { error: Box::new(error), node, attempts: self.tried.len() }
    }
}
