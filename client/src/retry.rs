//! Decides whether and when a failed attempt is retried.
//!
//! | Cause | Retries |
//! |---|---|
//! | a failure | according to the [`RetryPolicy`]: by default 100, 200 and 400 ms |
//! | a leader election, a starting node or a busy cluster | until the request deadline; not counted against the policy |
//! | a conflict with another transaction | after short delays, 20 times by default |
//!
//! Whatever the policy says, `OVERLOADED` is never retried sooner than the server asks.

use crate::limits::{ORACLE_ELECTION_WAIT_MS, REJOIN_WAIT_MS};
use crate::options::RetryPolicy;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{Code, Retry};
use rand::RngExt;
use std::collections::BTreeSet;
use std::time::Duration;

/// How much a wait varies in each direction, in percent, so that clients that fail together do not return together.
const JITTER_PERCENT: u32 = 20;

/// How much longer than the server asks a wait after `OVERLOADED` can be, in percent. A whole crowd gets the same delay.
const OVERLOAD_JITTER_PERCENT: u32 = 50;

/// Shortest and longest wait while the cluster elects a leader or is busy, whatever the policy says.
const PASSING_WAIT: Duration = Duration::from_millis(20);
const PASSING_WAIT_MAX: Duration = Duration::from_secs(1);

/// Longest wait of a policy that retries until the deadline. Without a limit, doubling would soon skip most of that time.
const UNLIMITED_WAIT_MAX: Duration = Duration::from_secs(2);

/// First and longest wait after a conflict with another transaction. A commit takes a few milliseconds.
const CONFLICT_WAIT: Duration = Duration::from_millis(10);
const CONFLICT_WAIT_MAX: Duration = Duration::from_millis(500);

/// How often a transaction begins again after conflicts by default. All waits together are longer than the 6 s after
/// which the locks of a dead node are released.
const CONFLICT_RETRIES_DEFAULT: u32 = 20;

/// The waits between the attempts of one call.
pub(crate) struct Backoff {
    /// Waits that are left.
    left: u32,
    next: Duration,
    /// By how much each wait is longer than the one before.
    factor: u32,
    max: Duration,
    /// Whether the policy allows more than one attempt.
    repeats: bool,
}

impl Backoff {
    pub(crate) fn new(policy: &RetryPolicy) -> Self {
        let factor = if policy.exponential_backoff { 2 } else { 1 };
        let (left, repeats) = (policy.max_retries, policy.max_retries > 0);
        let max = if left == u32::MAX { UNLIMITED_WAIT_MAX.max(policy.retry_delay) } else { Duration::MAX };
        Self { left, next: policy.retry_delay, factor, max, repeats }
    }

    /// The waits of a transaction after conflicts.
    pub(crate) fn after_conflicts(max_retries: Option<u32>) -> Self {
        let left = max_retries.unwrap_or(CONFLICT_RETRIES_DEFAULT);
        Self { left, next: CONFLICT_WAIT, factor: 2, max: CONFLICT_WAIT_MAX, repeats: left > 0 }
    }

    /// The next wait. `None`: the policy is used up.
    pub(crate) fn next_wait(&mut self) -> Option<Duration> {
        self.left = self.left.checked_sub(1)?;
        Some(with_jitter(self.advance()))
    }

    /// The next wait for an election or a busy cluster, which is not counted. `None`: the policy allows only one
    /// attempt.
    pub(crate) fn wait_out(&mut self) -> Option<Duration> {
        let wait = self.advance().clamp(PASSING_WAIT, PASSING_WAIT_MAX);
        self.repeats.then(|| with_jitter(wait))
    }

    fn advance(&mut self) -> Duration {
        let next = self.next.saturating_mul(self.factor).min(self.max);
        std::mem::replace(&mut self.next, next)
    }
}

pub(crate) fn with_jitter(wait: Duration) -> Duration {
    let percent = rand::rng().random_range(100 - JITTER_PERCENT..=100 + JITTER_PERCENT);
    wait.saturating_mul(percent) / 100
}

/// The replicas that a `NO_QUORUM` error lists as "answering" or "silent".
fn replicas<'a>(error: &'a PublicError, list: &str) -> Vec<&'a str> {
    error.get(list).unwrap_or_default().split(',').filter(|name| !name.is_empty()).collect()
}

/// Whether a refusal has a reason that goes away by itself: an election, a starting node, or a busy cluster. A lost
/// quorum does not: then more nodes are silent than answer.
pub(crate) fn passes(error: &PublicError) -> bool {
    let elects = error.code == Code::NoQuorum && replicas(error, "answering").len() > replicas(error, "silent").len();
    elects
        || matches!(
            error.code,
            Code::ShardUnavailable | Code::ClockUnavailable | Code::Overloaded | Code::ShuttingDown | Code::Forming
        )
}

/// Whether a node reports that it is cut off from the majority of a shard's replicas.
pub(crate) fn is_from_minority(error: &PublicError) -> bool {
    error.code == Code::NoQuorum && !replicas(error, "silent").is_empty() && !passes(error)
}

/// What the nodes that are cut off from a majority have reported during one call.
#[derive(Default)]
pub(crate) struct Minority {
    pub(crate) addresses: Vec<String>,
    /// These addresses, and those of other nodes that cannot serve the call.
    pub(crate) excluded: Vec<String>,
    /// A node has been excluded since the last refusal.
    has_grown: bool,
    answering: BTreeSet<String>,
    silent: BTreeSet<String>,
    /// A node has no timestamp oracle, which does not tell whether the oracle is electing a leader or has lost its quorum.
    lacks_oracle: bool,
}

impl Minority {
    /// Adds the refusal of the node at `address`. Returns whether a node has been excluded since the last one.
    pub(crate) fn add(&mut self, address: &str, error: &PublicError) -> bool {
        self.answering.extend(replicas(error, "answering").into_iter().map(str::to_owned));
        self.silent.extend(replicas(error, "silent").into_iter().map(str::to_owned));
        self.lacks_oracle |= error.code == Code::ClockUnavailable;
        if self.addresses.iter().all(|known| known != address) {
            self.addresses.push(address.to_owned());
        }
        self.exclude(address);
        std::mem::take(&mut self.has_grown)
    }

    /// Records that the node at `address` is no alternative to the minority, like a controller or a starting node.
    pub(crate) fn exclude(&mut self, address: &str) {
        if self.excluded.iter().all(|known| known != address) {
            self.excluded.push(address.to_owned());
            self.has_grown = true;
        }
    }

    /// Whether the reports together account for a majority of running replicas, which only have to find each other.
    pub(crate) fn adds_up_to_majority(&self) -> bool {
        self.answering.len() > self.silent.difference(&self.answering).count()
    }

    /// How long a read waits for a quorum before it falls back to a stale one.
    pub(crate) fn recovery_time(&self, is_starting: bool) -> Duration {
        if self.lacks_oracle {
            Duration::from_millis(ORACLE_ELECTION_WAIT_MS)
        } else if is_starting || self.adds_up_to_majority() {
            Duration::from_millis(REJOIN_WAIT_MS)
        } else {
            Duration::ZERO
        }
    }
}

/// Whether a refusal says which part of the cluster does not work, or does not work yet.
pub(crate) const fn is_outage(code: Code) -> bool {
    matches!(
        code,
        Code::NoQuorum
            | Code::ShardUnavailable
            | Code::ClockUnavailable
            | Code::ControlUnavailable
            | Code::ReadOnly
            | Code::Forming
    )
}

/// Returns whether the same request may succeed if it is retried, on any node. Aborted transactions and writes with an
/// unknown outcome need more than a plain retry; see [`Code::retry`].
#[must_use]
pub fn is_retryable(error: &PublicError) -> bool {
    match error.code.retry() {
        Retry::After { .. } | Retry::Elsewhere => true,
        Retry::Never | Retry::WholeTransaction | Retry::AskOutcome => false,
    }
}

/// Whether the refusal of a write holds for all of its attempts: the shard has kept it as the write's outcome, or no
/// node accepts such a write. Any other refusal is only about the last attempt.
pub(crate) const fn settles(code: Code) -> bool {
    matches!(
        code,
        Code::DocumentExists
            | Code::DocumentNotFound
            | Code::VersionConflict
            | Code::ContainerExists
            | Code::IndexExists
            | Code::InvalidArgument
            | Code::MalformedDocument
            | Code::ShardKeyMissing
            | Code::ShardKeyAmbiguous
            | Code::SchemaViolation
            | Code::TooLarge
            | Code::WriteIdReused
    )
}

/// Returns how long to wait before retrying after `OVERLOADED`: the delay that the server asks for, plus jitter. It is
/// zero for any other error.
#[must_use]
pub fn overload_delay(error: &PublicError) -> Duration {
    if error.code != Code::Overloaded {
        return Duration::ZERO;
    }
    server_wait(error) * rand::rng().random_range(100..=100 + OVERLOAD_JITTER_PERCENT) / 100
}

/// The longest [`overload_delay`] among the results of a batch.
#[must_use]
pub fn batch_overload_delay<T>(results: &[Result<T, PublicError>]) -> Duration {
    results.iter().filter_map(|result| result.as_ref().err()).map(overload_delay).max().unwrap_or_default()
}

/// The shortest wait that the server asks for.
pub(crate) fn server_wait(error: &PublicError) -> Duration {
    match error.retry() {
        // A full disk needs an operator, so longer waits would only delay the rejection.
        Retry::After { .. } if error.code == Code::ReadOnly => Duration::ZERO,
        Retry::After { ms } => Duration::from_millis(ms),
        Retry::Never | Retry::Elsewhere | Retry::WholeTransaction | Retry::AskOutcome => Duration::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(mut backoff: Backoff) -> Vec<u128> {
        std::iter::from_fn(|| backoff.next_wait()).map(|wait| wait.as_millis()).collect()
    }

    fn waits(policy: &RetryPolicy) -> Vec<u128> {
        all(Backoff::new(policy))
    }

    #[test]
    fn the_default_waits_double() {
        for _ in 0..100 {
            let waits = waits(&RetryPolicy::default());
            assert_eq!(waits.len(), 3);
            for (wait, nominal) in waits.iter().zip([100, 200, 400]) {
                assert!((nominal * 8 / 10..=nominal * 12 / 10).contains(wait), "{waits:?}");
            }
        }
    }

    #[test]
    fn waits_follow_the_policy() {
        let constant = RetryPolicy { exponential_backoff: false, ..RetryPolicy::default() };
        assert!(waits(&constant).iter().all(|wait| (80..=120).contains(wait)));
        assert!(waits(&RetryPolicy { max_retries: 0, ..RetryPolicy::default() }).is_empty());
        let at_once = RetryPolicy { retry_delay: Duration::ZERO, ..RetryPolicy::default() };
        assert_eq!(waits(&at_once), [0, 0, 0]);
    }

    #[test]
    fn unlimited_retries_back_off_up_to_a_limit() {
        let mut backoff = Backoff::new(&RetryPolicy { max_retries: u32::MAX, ..RetryPolicy::default() });
        let waits: Vec<u128> = (0..20).map(|_| backoff.next_wait().unwrap().as_millis()).collect();
        assert!(waits[0] <= 120 && waits[5..].iter().all(|wait| (1_600..=2_400).contains(wait)), "{waits:?}");
    }

    #[test]
    fn an_election_uses_up_no_retries() {
        let mut backoff = Backoff::new(&RetryPolicy::default());
        let waits: Vec<u128> = (0..50).map(|_| backoff.wait_out().unwrap().as_millis()).collect();
        assert!(waits.iter().all(|wait| (16..=1_200).contains(wait)), "{waits:?}");
        assert!(backoff.next_wait().is_some(), "none of the retries is used up");
        let at_once = RetryPolicy { retry_delay: Duration::ZERO, ..RetryPolicy::default() };
        assert!(Backoff::new(&at_once).wait_out().unwrap() > Duration::ZERO, "it would ask without end");
        assert_eq!(Backoff::new(&RetryPolicy { max_retries: 0, ..RetryPolicy::default() }).wait_out(), None);

        let quorum = |answering: &str, silent: &str| {
            passes(&PublicError::new(Code::NoQuorum, "").with("answering", answering).with("silent", silent))
        };
        assert!(quorum("a,b,c", "") && quorum("a,b", "c"));
        assert!(!quorum("a", "b,c") && !quorum("", "") && !passes(&PublicError::new(Code::NoQuorum, "")));
    }

    #[test]
    fn waits_after_conflicts_outlast_the_locks_of_a_dead_node() {
        let waits = all(Backoff::after_conflicts(None));
        assert!(waits[0] <= 12 && waits.iter().all(|wait| *wait <= 600), "{waits:?}");
        assert!(waits.iter().sum::<u128>() > 6_000, "{waits:?}");
        assert_eq!(all(Backoff::after_conflicts(Some(2))).len(), 2);
    }

    #[test]
    fn final_refusals_are_not_repeated() {
        for code in [Code::MalformedDocument, Code::OutcomeUnknown, Code::QueryDynamic, Code::DocumentNotFound] {
            assert!(!is_retryable(&PublicError::new(code, "")), "{code:?}");
        }
        for code in [Code::NotLeader, Code::WrongEpoch, Code::ShardUnavailable, Code::ShuttingDown] {
            assert!(is_retryable(&PublicError::new(code, "")), "{code:?}");
        }
    }
}
