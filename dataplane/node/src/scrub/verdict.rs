//! Decides what a comparison of replicas means, and whether a replica may be discarded. Pure.

use phoenixmldb_types::NodeName;
use std::collections::BTreeMap;

/// Stands for the content of a replica at one log entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Digest {
    pub(crate) hash: u64,
    pub(crate) keys: u64,
}

/// One answer for every replica of a shard: its digest, or why there is none.
pub(crate) type Answers = BTreeMap<NodeName, Result<Digest, String>>;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    Equal,
    /// The replicas that answered are equal, but some did not.
    Incomplete,
    /// A majority agrees, and these replicas differ from it.
    Outvoted(Vec<NodeName>),
    /// Replicas differ and no majority agrees, so it is unknown which are right. Holds the difference in words.
    Undecided(String),
}

fn is_majority(count: usize, replicas: usize) -> bool {
    count * 2 > replicas
}

fn by_digest<'a>(
    answers: impl Iterator<Item = (&'a NodeName, &'a Result<Digest, String>)>,
) -> BTreeMap<Digest, Vec<NodeName>> {
    let mut nodes: BTreeMap<Digest, Vec<NodeName>> = BTreeMap::new();
    for (node, digest) in answers.filter_map(|(node, answer)| Some((node, answer.as_ref().ok()?))) {
        nodes.entry(*digest).or_default().push(node.clone());
    }
    nodes
}

pub(crate) fn verdict(answers: &Answers) -> Verdict {
    let parties = by_digest(answers.iter());
    if parties.len() <= 1 {
        return if answers.values().all(Result::is_ok) { Verdict::Equal } else { Verdict::Incomplete };
    }
    let wins = |nodes: &Vec<NodeName>| is_majority(nodes.len(), answers.len());
    if parties.values().any(wins) {
        return Verdict::Outvoted(parties.into_values().filter(|nodes| !wins(nodes)).flatten().collect());
    }
    let described = parties.iter().map(|(Digest { hash, keys }, nodes)| {
        let nodes: Vec<&str> = nodes.iter().map(NodeName::as_str).collect();
        format!("{hash:016x} ({keys} keys) on {}", nodes.join(", "))
    });
    Verdict::Undecided(described.collect::<Vec<_>>().join("; "))
}

/// Whether a replica has the content that a majority has.
pub(crate) fn is_in_majority(own: &NodeName, answers: &Answers) -> bool {
    by_digest(answers.iter()).values().any(|nodes| nodes.contains(own) && is_majority(nodes.len(), answers.len()))
}

/// Checks that a group keeps a majority while one replica is rebuilt.
pub(crate) fn check_size(replicas: usize) -> Result<(), String> {
    match is_majority(replicas.saturating_sub(1), replicas) {
        true => Ok(()),
        false => Err("it has fewer than three replicas".to_owned()),
    }
}

/// The replicas from which `own` can be rebuilt. Any of them may lead, so all others that answered have to agree.
pub(crate) fn sources(own: &NodeName, answers: &Answers) -> Result<Vec<NodeName>, String> {
    check_size(answers.len())?;
    let others = || answers.iter().filter(|(node, _)| *node != own);
    let mut parties = by_digest(others()).into_values();
    let agreeing = parties.next().unwrap_or_default();
    if parties.next().is_some() {
        return Err("its other replicas differ from each other".to_owned());
    }
    let failures: Vec<String> =
        others().filter_map(|(node, answer)| Some(format!("{node}: {}", answer.as_ref().err()?))).collect();
    check_support(agreeing.len(), answers.len(), &failures).map(|()| agreeing)
}

/// Checks that the `intact` other replicas are a majority of all `replicas`. `failures` says what is wrong with the rest.
pub(crate) fn check_support(intact: usize, replicas: usize, failures: &[String]) -> Result<(), String> {
    match is_majority(intact, replicas) {
        true => Ok(()),
        false => Err(format!("no majority of its replicas is known to be intact ({})", failures.join("; "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: usize) -> NodeName {
        NodeName::parse(&format!("node{number}")).unwrap()
    }

    /// One letter for the content of each replica, beginning with node1; `-` for no answer.
    fn answers(contents: &str) -> Answers {
        let answer = |content: u8| match content {
            b'-' => Err("down".to_owned()),
            _ => Ok(Digest { hash: content.into(), keys: 7 }),
        };
        contents.bytes().enumerate().map(|(at, content)| (node(at + 1), answer(content))).collect()
    }

    #[test]
    fn only_a_majority_of_all_replicas_outvotes_another() {
        assert_eq!(verdict(&answers("aaa")), Verdict::Equal);
        assert_eq!(verdict(&answers("aa-")), Verdict::Incomplete);
        assert_eq!(verdict(&answers("aba")), Verdict::Outvoted(vec![node(2)]));
        assert_eq!(verdict(&answers("aaab-")), Verdict::Outvoted(vec![node(4)]));
        for contents in ["ab", "ab-", "abc", "aabb", "aab--"] {
            assert!(matches!(verdict(&answers(contents)), Verdict::Undecided(_)), "{contents}");
        }
    }

    #[test]
    fn a_replica_is_never_rebuilt_from_a_minority() {
        for contents in ["baa", "-aa", "aaa", "-aaa-"] {
            assert!(sources(&node(1), &answers(contents)).unwrap().starts_with(&[node(2), node(3)]), "{contents}");
        }
        for (contents, reason) in [
            ("a", "fewer than three"),
            ("-a", "fewer than three"),
            ("aa-", "node3: down"),
            ("-aa-", "no majority"),
            ("-aa--", "no majority"),
            ("aab", "differ from each other"),
            ("-aaab", "differ from each other"),
        ] {
            let refusal = sources(&node(1), &answers(contents)).unwrap_err();
            assert!(refusal.contains(reason), "{contents}: {refusal}");
        }
    }

    #[test]
    fn a_suspect_is_cleared_only_by_agreeing_with_a_majority() {
        let cleared = ["aab", "aa-", "abb", "a--", "-aa"].map(|contents| is_in_majority(&node(1), &answers(contents)));
        assert_eq!(cleared, [true, true, false, false, false]);
    }
}
