//! What a node remembers of its callers for operators: who calls without encryption or without a login, which they want to know
//! before the cluster refuses that, and who was refused last.

use parking_lot::Mutex;
use phoenixmldb_proto::admin::RefusedCall;
use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;

/// How long a client counts after its last call, in milliseconds: an hour, in which most programs call again.
const COUNTS_MS: u64 = 60 * 60 * 1_000;

/// Addresses that are remembered, in addresses: bounds the memory. More clients than that are not changed in an hour.
const ADDRESSES_MAX: usize = 1_000;

/// Addresses, and refused calls, that are told to others: as many as somebody reads.
const TOLD_MAX: usize = 10;

#[derive(Default)]
pub(crate) struct Callers {
    /// They call without encryption, although they could.
    pub(crate) plain: RecentClients,
    /// They call without a login, although the cluster has users.
    pub(crate) anonymous: RecentClients,
    /// The latest one is at the front.
    refusals: Mutex<VecDeque<RefusedCall>>,
}

impl Callers {
    pub(crate) fn note_refusal(&self, refused: RefusedCall) {
        let mut known = self.refusals.lock();
        known.push_front(refused);
        known.truncate(TOLD_MAX);
    }

    /// The latest refusals of the last hour.
    pub(crate) fn refusals(&self, now_ms: u64) -> Vec<RefusedCall> {
        self.refusals.lock().iter().filter(|refused| refused.time_ms + COUNTS_MS > now_ms).cloned().collect()
    }
}

/// When each address has last called, in milliseconds since 1970.
#[derive(Default)]
pub(crate) struct RecentClients(Mutex<HashMap<IpAddr, u64>>);

impl RecentClients {
    pub(crate) fn note(&self, address: IpAddr, now_ms: u64) {
        let mut known = self.0.lock();
        if known.len() >= ADDRESSES_MAX {
            known.retain(|_, called_ms| *called_ms + COUNTS_MS > now_ms);
        }
        if known.len() < ADDRESSES_MAX || known.contains_key(&address) {
            known.insert(address, now_ms);
        }
    }

    /// The number of clients in the last hour.
    pub(crate) fn count(&self, now_ms: u64) -> u64 {
        self.0.lock().values().filter(|called_ms| **called_ms + COUNTS_MS > now_ms).count() as u64
    }

    /// The clients of the last hour, the latest first.
    pub(crate) fn recent(&self, now_ms: u64) -> Vec<String> {
        let known = self.0.lock();
        let mut recent: Vec<(u64, IpAddr)> =
            known.iter().map(|(ip, at)| (*at, *ip)).filter(|(at, _)| *at + COUNTS_MS > now_ms).collect();
        recent.sort_by(|one, other| other.cmp(one));
        recent.into_iter().take(TOLD_MAX).map(|(_, ip)| ip.to_string()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_count_for_an_hour_after_their_last_call() {
        let clients = RecentClients::default();
        for (client, now_ms) in [("10.0.0.1", 0), ("10.0.0.2", 10), ("10.0.0.1", 20)] {
            clients.note(client.parse().unwrap(), now_ms);
        }
        assert_eq!(clients.recent(30), ["10.0.0.1", "10.0.0.2"]);
        assert_eq!(clients.recent(COUNTS_MS + 10), ["10.0.0.1"]);
        for n in 0..2 * ADDRESSES_MAX {
            clients.note(format!("10.1.{}.{}", n / 250, n % 250).parse().unwrap(), 40);
        }
        assert_eq!(clients.0.lock().len(), ADDRESSES_MAX);
    }

    #[test]
    fn only_the_latest_refusals_are_kept() {
        let callers = Callers::default();
        (0..100).for_each(|time_ms| callers.note_refusal(RefusedCall { time_ms, ..RefusedCall::default() }));
        let times = |now_ms| callers.refusals(now_ms).iter().map(|refused| refused.time_ms).collect::<Vec<_>>();
        assert_eq!((times(100).len(), times(COUNTS_MS + 97)), (TOLD_MAX, vec![99, 98]));
    }
}
