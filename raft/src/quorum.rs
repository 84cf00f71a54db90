//! Majorities: who votes in a group, whether enough of them agree, and how they are asked.
//!
//! While the members of a group change there are two sets of voters, those before the change and those after it. Raft
//! calls this joint consensus, and a decision needs a majority of both.

use crate::peer::Peer;
use crate::type_config::Membership;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::BTreeSet;
use std::time::Duration;

/// The voters of a group, as one of its replicas sees them.
pub(crate) struct Voters {
    pub(crate) own: u64,
    pub(crate) sets: Vec<BTreeSet<u64>>,
    /// The voters of all sets without this replica.
    pub(crate) others: Vec<Peer>,
}

impl Voters {
    pub(crate) fn new(own: u64, members: &Membership) -> Self {
        let sets = members.get_joint_config().clone();
        let is_other = |id: &u64| *id != own && sets.iter().any(|voters| voters.contains(id));
        let others = members.nodes().filter(|(id, _)| is_other(id));
        let others = others.map(|(id, peer)| Peer { raft_id: *id, ..peer.clone() }).collect();
        Self { own, sets, others }
    }
}

/// Whether the replicas for which `is_in` holds are a majority of every set.
pub(crate) fn is_majority(sets: &[BTreeSet<u64>], is_in: impl Fn(&u64) -> bool) -> bool {
    sets.iter().all(|voters| 2 * voters.iter().filter(|id| is_in(id)).count() > voters.len())
}

/// Collects answers until a majority agrees, and returns those who do. Returns an empty set as soon as no majority is
/// possible.
pub(crate) async fn count_votes<F>(own: u64, sets: &[BTreeSet<u64>], mut answers: FuturesUnordered<F>) -> BTreeSet<u64>
where
    F: Future<Output = (u64, bool)>,
{
    let mut agree = BTreeSet::from([own]);
    let mut disagree = BTreeSet::new();
    while !is_majority(sets, |id| agree.contains(id)) {
        if !is_majority(sets, |id| !disagree.contains(id)) {
            return BTreeSet::new();
        }
        match answers.next().await {
            Some((id, agrees)) => if agrees { &mut agree } else { &mut disagree }.insert(id),
            None => return BTreeSet::new(),
        };
    }
    agree
}

/// Sends a request again in every period until one of the replicas is answered. `send` returns `None` when no answer
/// came.
pub(crate) async fn repeat_until_answered<F, R>(period: Duration, send: impl Fn() -> F) -> R
where
    F: Future<Output = Option<R>>,
{
    let mut sent = FuturesUnordered::new();
    let mut repeat = tokio::time::interval(period);
    loop {
        tokio::select! {
            _ = repeat.tick() => sent.push(send()),
            Some(answer) = sent.next() => {
                if let Some(answer) = answer {
                    return answer;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test]
    async fn votes_are_counted_until_the_result_is_certain() {
        type Answer = futures::future::BoxFuture<'static, (u64, bool)>;
        let answers = |answers: &[(u64, bool)]| {
            let never: Answer = Box::pin(std::future::pending());
            let given = answers.iter().map(|answer| Box::pin(std::future::ready(*answer)) as Answer);
            given.chain([never]).collect::<FuturesUnordered<_>>()
        };
        let five = [BTreeSet::from([1, 2, 3, 4, 5])];
        let agree = count_votes(1, &five, answers(&[(2, true), (3, true)])).await;
        assert_eq!(agree, BTreeSet::from([1, 2, 3]));
        assert!(count_votes(1, &five, answers(&[(2, false), (3, false), (4, false)])).await.is_empty());
        let joint = [BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4, 5])];
        assert!(count_votes(1, &joint, answers(&[(2, true), (4, false), (5, false)])).await.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_or_failed_request_is_repeated_until_an_answer_comes() {
        let sent = Cell::new(0);
        let send = || {
            sent.set(sent.get() + 1);
            let number = sent.get();
            async move {
                match number {
                    1 => std::future::pending().await,
                    2 => None,
                    _ => Some(number),
                }
            }
        };
        let begun = tokio::time::Instant::now();
        assert_eq!(repeat_until_answered(Duration::from_millis(100), send).await, 3);
        assert_eq!((sent.get(), begun.elapsed().as_millis()), (3, 200));
    }
}
