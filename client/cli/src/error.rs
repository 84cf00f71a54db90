//! What went wrong, in three lines: what was not done, why, and what to type next.

use crate::exit::Exit;
use phoenixmldb_backup::job::{Cause, JobError, reason};
use phoenixmldb_client::options::OptionsError;
use phoenixmldb_client::{ClientError, Code};
use phoenixmldb_local::LocalError;
use phoenixmldb_types::{IndexDefinition, IndexScope};

/// A failed command. The first of the three lines comes from the command itself: its aim.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{why}")]
pub struct CliError {
    pub exit: Exit,
    pub why: String,
    /// What to type next; empty: [`Exit::next`].
    pub next: String,
}

impl CliError {
    pub fn new(exit: Exit, why: impl Into<String>) -> Self {
        Self { exit, why: why.into(), next: String::new() }
    }

    /// The command line is wrong.
    pub fn usage(why: impl Into<String>) -> Self {
        Self::new(Exit::Usage, why)
    }

    /// Adds what to type next.
    #[must_use]
    pub fn next(mut self, next: impl Into<String>) -> Self {
        self.next = next.into();
        self
    }

    /// A file, a folder or a bucket cannot be used.
    pub fn io(error: &std::io::Error) -> Self {
        JobError::io(error).into()
    }

    /// The three lines. `aim` is what the command was to do.
    #[must_use]
    pub fn lines(&self, aim: &str) -> String {
        let next = if self.next.is_empty() { self.exit.next() } else { &self.next };
        phoenixmldb_usage::error_text(aim, &self.why, next)
    }
}

/// Converts the error of a call with these index definitions, and adds advice if one of them is invalid.
pub(crate) fn with_index_advice(error: ClientError, definitions: &[String]) -> CliError {
    let is_invalid =
        definitions.iter().any(|definition| IndexDefinition::parse(IndexScope::split_off(definition).0).is_err());
    let error = CliError::from(error);
    if !is_invalid || error.exit != Exit::Usage || !error.next.is_empty() {
        return error;
    }
    error.next("write a definition such as total, line/@sku or 'date as dateTime'; see docs/develop/indexes.md")
}

/// The exit code for a refusal of the cluster.
fn exit(code: Code) -> Exit {
    match code {
        Code::InvalidArgument => Exit::Usage,
        Code::QueryStatic | Code::QueryDynamic | Code::QueryLimit | Code::TooManyResults | Code::QueryKilled => {
            Exit::Query
        }
        Code::Forming | Code::NoQuorum | Code::ShardUnavailable | Code::ClockUnavailable | Code::ControlUnavailable => {
            Exit::Unhealthy
        }
        Code::Refused | Code::Standby => Exit::Refused,
        Code::Unauthenticated | Code::PermissionDenied | Code::TlsRequired => Exit::Auth,
        Code::DeadlineExceeded => Exit::Timeout,
        // Other crates cannot list all codes, because later releases may add some. A test below lists those of today.
        _ => Exit::Failed,
    }
}

/// What to do about a failed TLS handshake, by a part of its reason. The client reports the reasons as text only.
const HANDSHAKE_ADVICE: [(&str, &str); 7] = [
    (
        "its certificate has expired",
        "renew the node's certificate (after replacing the files of --tls-cert, send it SIGHUP), or correct this machine's clock",
    ),
    ("its certificate is not yet valid", "correct the clock of this machine or of the node"),
    (
        "issued for a different host name",
        "use a host name from the node's certificate in --endpoint, or reissue the certificate for this name",
    ),
    ("an untrusted CA", "pass the CA that issued the node's certificate: --tls-ca FILE"),
    (
        "not issued by a trusted CA",
        "pass the cluster's current CA, which is tls/ca.crt in a node's data directory: --tls-ca FILE",
    ),
    (
        "rejected the local certificate",
        "ask an administrator for a new client certificate: phoenixmldb-cluster key certificate --help",
    ),
    (
        "this port does not use TLS",
        "remove --tls-ca from the command, its context and PHOENIXMLDB_TLS_CA, or enable TLS on the node",
    ),
];

/// The advice for the first attempt that failed in the TLS handshake; empty if none did.
fn handshake_advice(tried: &[(String, String)]) -> &'static str {
    let known = tried.iter().find_map(|(_, why)| HANDSHAKE_ADVICE.into_iter().find(|(part, _)| why.contains(*part)));
    known.map_or("", |(_, advice)| advice)
}

impl From<JobError> for CliError {
    fn from(error: JobError) -> Self {
        let JobError { cause, is_partial, why, mut next } = error;
        let exit = match cause {
            Cause::Client(error) => {
                let call = Self::from(*error);
                if next.is_empty() {
                    next = call.next;
                }
                call.exit
            }
            Cause::Archive(_) | Cause::Storage | Cause::Failed => Exit::Failed,
            Cause::Invalid => Exit::Usage,
            Cause::Auth => Exit::Auth,
            Cause::Unhealthy => Exit::Unhealthy,
            Cause::Timeout => Exit::Timeout,
            Cause::Refused => Exit::Refused,
        };
        Self { exit: if is_partial { Exit::Partial } else { exit }, why, next }
    }
}

impl From<LocalError> for CliError {
    fn from(error: LocalError) -> Self {
        Self::new(if error.is_timeout { Exit::Timeout } else { Exit::Failed }, error.why).next(error.next)
    }
}

impl From<ClientError> for CliError {
    fn from(error: ClientError) -> Self {
        let why = reason(&error);
        match error {
            ClientError::Options(OptionsError::Tls { help, .. }) => Self::usage(why).next(help),
            ClientError::Options(_) => Self::usage(why),
            ClientError::Unreachable { tried } => Self::new(Exit::Unreachable, why).next(handshake_advice(&tried)),
            ClientError::Timeout { tried, .. } => Self::new(Exit::Timeout, why).next(handshake_advice(&tried)),
            ClientError::Custom(_) => Self::new(Exit::Failed, why),
            ClientError::Refused { error, .. } => Self::new(exit(error.code), why).next(error.help),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_three_lines() {
        let error = CliError::new(Exit::Failed, "container \"orders\" does not exist");
        let text = error.clone().next("phoenixmldb-cluster container create orders").lines("store orders/a.xml");
        assert_eq!(
            text,
            "error: cannot store orders/a.xml\n  why:  container \"orders\" does not exist\n  \
             next: phoenixmldb-cluster container create orders\n"
        );
        assert!(error.lines("x").ends_with("  next: phoenixmldb-cluster status\n"));
    }

    #[test]
    fn a_rejected_certificate_has_its_own_advice() {
        for (why, next) in [
            ("its certificate has expired", "next: renew the node's certificate"),
            ("its certificate was issued for a different host name", "next: use a host name from"),
            ("Connection refused", "next: specify a running node"),
        ] {
            let error = CliError::from(ClientError::Unreachable { tried: vec![("node1:5432".into(), why.into())] });
            assert_eq!(error.exit, Exit::Unreachable);
            assert!(error.lines("connect").contains(next), "{error:?}");
        }
    }

    #[test]
    fn a_call_that_fails_in_a_job_keeps_its_exit_code_and_advice() {
        let call = || ClientError::Unreachable { tried: vec![("node1".into(), "its certificate has expired".into())] };
        let direct = CliError::from(call());
        assert_eq!(CliError::from(JobError::from(call())), direct);
        assert_eq!(CliError::from(JobError::from(call()).next("retry")), direct.clone().next("retry"));
        let partial = JobError { is_partial: true, ..call().into() };
        assert_eq!(CliError::from(partial), CliError { exit: Exit::Partial, ..direct });
    }

    /// A new code fails here until somebody has chosen its exit code.
    #[test]
    fn the_exit_code_of_every_refusal_is_a_choice() {
        let failed: Vec<Code> = Code::ALL.iter().copied().filter(|code| exit(*code) == Exit::Failed).collect();
        let chosen = [
            Code::MalformedDocument,
            Code::ShardKeyMissing,
            Code::ShardKeyAmbiguous,
            Code::ContainerNotFound,
            Code::ContainerExists,
            Code::IndexExists,
            Code::IndexNotFound,
            Code::DocumentNotFound,
            Code::DocumentExists,
            Code::VersionConflict,
            Code::TimestampTooOld,
            Code::Cancelled,
            Code::Unsupported,
            Code::NotLeader,
            Code::WrongEpoch,
            Code::NotInitialised,
            Code::TxnConflict,
            Code::TxnAborted,
            Code::TxnTimeout,
            Code::TxnNotFound,
            Code::OutcomeUnknown,
            Code::Overloaded,
            Code::TooLarge,
            Code::WrongCluster,
            Code::IdentityMismatch,
            Code::NodeNotFound,
            Code::ReadOnly,
            Code::ShuttingDown,
            Code::Internal,
            Code::QueryNotFound,
            Code::WriteIdReused,
            Code::SchemaViolation,
            Code::UniqueViolation,
            Code::DocumentsRejected,
        ];
        assert_eq!(failed, chosen);
    }
}
