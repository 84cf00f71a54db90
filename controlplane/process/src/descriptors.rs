//! File descriptors: how many this process may open, and how they are divided.
//!
//! Documents, logs and connections each get a part. Without these parts one of them could use up all descriptors, and
//! the others could no longer write.

use crate::limits::{CONNECTIONS_PER_PEER_MAX, DESCRIPTORS_MIN};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The number of file descriptors that this process may open.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Descriptors(u64);

impl Descriptors {
    /// Raises the limit as far as the system allows. Processes begin with a lower one for the sake of old programs.
    #[must_use]
    pub fn raised() -> Self {
        let maximum = getrlimit(Resource::Nofile).maximum;
        if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
            tracing::warn!(%error, "cannot raise the file descriptor limit");
        }
        let all = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        if all < DESCRIPTORS_MIN {
            tracing::warn!(
                "the file descriptor limit of {all} is low for a database: allow at least {DESCRIPTORS_MIN} \
                 (ulimit -Hn)"
            );
        }
        Self(all)
    }

    #[must_use]
    pub const fn all(self) -> u64 {
        self.0
    }

    fn part(self, of: u64) -> usize {
        usize::try_from(self.0 / of).unwrap_or(usize::MAX)
    }

    #[must_use]
    pub fn for_documents(self) -> usize {
        self.part(3)
    }

    #[must_use]
    pub fn for_logs(self) -> usize {
        self.part(12)
    }

    #[must_use]
    pub fn for_clients(self) -> usize {
        self.part(3)
    }

    /// As [`Self::for_clients`], or fewer if an operator wants fewer.
    #[must_use]
    pub fn for_clients_up_to(self, wanted: Option<u64>) -> usize {
        let (most, wanted) = (self.for_clients(), wanted.and_then(|wanted| usize::try_from(wanted).ok()));
        if wanted.is_some_and(|wanted| wanted > most) {
            tracing::warn!(
                "server.maxConnections exceeds what the file descriptor limit allows; using {most} (ulimit -Hn)"
            );
        }
        wanted.map_or(most, |wanted| wanted.min(most))
    }

    /// Connections that `peers` other nodes may open. A cluster that is too large for its limit borrows from the other parts,
    /// which are seldom all in use, because rejecting a node is a certain failure.
    #[must_use]
    pub fn for_peers(self, peers: usize) -> usize {
        peers.saturating_mul(CONNECTIONS_PER_PEER_MAX as usize).clamp(self.part(12), self.part(4))
    }

    /// The limit that a node with this many peers needs, if it has less. A quarter is left for connections in both directions.
    #[must_use]
    pub fn needed_for(self, peers: usize) -> Option<u64> {
        Some(8 * CONNECTIONS_PER_PEER_MAX * peers as u64).filter(|needed| *needed > self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_leave_some_descriptors_free() {
        for all in [256, 1_024, 1 << 20] {
            let all = Descriptors(all);
            let parts = all.for_documents() + all.for_logs() + all.for_clients() + all.for_peers(0);
            assert!(parts as u64 <= all.0 * 5 / 6, "{all:?}");
        }
    }

    #[test]
    fn a_larger_cluster_gets_more_connections_and_then_a_warning() {
        let all = Descriptors(1_024);
        assert_eq!([2, 10, 17, 100].map(|peers| all.for_peers(peers)), [85, 140, 238, 256]);
        assert_eq!([9, 17].map(|peers| all.needed_for(peers)), [None, Some(1_904)]);
    }

    #[test]
    fn an_operator_can_allow_fewer_clients_and_not_more() {
        assert_eq!(
            [None, Some(9), Some(9_000)].map(|wanted| Descriptors(300).for_clients_up_to(wanted)),
            [100, 9, 100]
        );
    }

    #[test]
    fn the_limit_is_raised_as_far_as_possible() {
        assert_eq!(Some(Descriptors::raised().0), getrlimit(Resource::Nofile).maximum);
    }
}
