//! Money moves between accounts on several shards, while readers add up all accounts at one timestamp.
//!
//! A reader looks at one shard after the other, and anything may happen in between. Still, the total is the same at
//! every timestamp, and the same when it is read again later.

#[allow(dead_code)] // the scripts use other parts of it
use crate::world;
use crate::world::{DEADLINE, World};
use phoenixmldb_shard::txn::Verdict;
use phoenixmldb_types::{ShardId, Timestamp};
use proptest::prelude::*;
use std::collections::BTreeMap;

const SHARDS: u32 = 3;
const ACCOUNTS: [&str; 2] = ["a", "b"];
const EACH: u32 = 100;
const TXNS: usize = 8;

type Account = (u32, usize);

#[derive(Clone, Debug)]
enum Step {
    Transfer(usize, Account, Account, u32),
    /// Performs one of the pending actions of a coordinator, if there is any.
    Advance(usize, usize),
    Crash(usize),
    PrepareAgain(usize, u32),
    /// Takes a timestamp at which the accounts are added up.
    BeginSum,
    /// Adds up the accounts on one more shard.
    Look(usize, u32),
    Sweep(u32),
    Expire,
    Restart(u32),
}

fn step() -> impl Strategy<Value = Step> {
    let account = || (0..SHARDS, 0..ACCOUNTS.len());
    prop_oneof![
        6 => (0..TXNS, account(), account(), 1..EACH).prop_map(|(t, from, to, n)| Step::Transfer(t, from, to, n)),
        24 => (0..TXNS, 0usize..4).prop_map(|(t, choice)| Step::Advance(t, choice)),
        1 => (0..TXNS).prop_map(Step::Crash),
        1 => (0..TXNS, 0..SHARDS).prop_map(|(t, s)| Step::PrepareAgain(t, s)),
        5 => Just(Step::BeginSum),
        12 => (0usize..6, 0..SHARDS).prop_map(|(sum, s)| Step::Look(sum, s)),
        2 => (0..SHARDS).prop_map(Step::Sweep),
        1 => Just(Step::Expire),
        1 => (0..SHARDS).prop_map(Step::Restart),
    ]
}

fn total(seen: &BTreeMap<u32, u32>) -> u32 {
    seen.values().sum()
}

/// Reads both accounts and writes both, unless there is not enough money.
fn transfer(world: &mut World, txn: &str, from: Account, to: Account, amount: u32) {
    if from == to || world.txns.contains_key(txn) {
        return;
    }
    world.begin(txn, ShardId(from.0), false);
    let mut read = |(shard, account): Account| world.txn_read(txn, ShardId(shard), ACCOUNTS[account]).unwrap();
    let (has, gets) = (read(from), read(to));
    if has < amount {
        return;
    }
    let writes = &mut world.txns.get_mut(txn).unwrap().writes;
    writes.insert((ShardId(from.0), ACCOUNTS[from.1].to_owned()), Some(has - amount));
    writes.insert((ShardId(to.0), ACCOUNTS[to.1].to_owned()), Some(gets + amount));
    world.start_commit(txn);
}

fn run(steps: &[Step]) -> Result<(), TestCaseError> {
    let mut world = World::new(0..SHARDS);
    for shard in 0..SHARDS {
        for account in ACCOUNTS {
            world.put(ShardId(shard), account, Some(EACH));
        }
    }
    let all = SHARDS * ACCOUNTS.len() as u32 * EACH;
    let mut sums: Vec<(Timestamp, BTreeMap<u32, u32>)> = Vec::new();
    for step in steps {
        match step {
            Step::Transfer(txn, from, to, amount) => transfer(&mut world, &format!("t{txn}"), *from, *to, *amount),
            Step::Advance(txn, choice) => {
                let name = format!("t{txn}");
                let Some(state) = world.txns.get_mut(&name) else { continue };
                if state.crashed || state.actions.is_empty() {
                    continue;
                }
                let action = state.actions.remove(choice % state.actions.len());
                world.act(&name, &action);
            }
            Step::Crash(txn) => {
                if let Some(state) = world.txns.get_mut(&format!("t{txn}")) {
                    state.crashed = true;
                }
            }
            Step::PrepareAgain(txn, shard) => {
                let name = format!("t{txn}");
                let sent = world.txns.get(&name).and_then(|state| state.protocol.as_ref());
                if sent.is_some_and(|protocol| protocol.participants().contains(&ShardId(*shard))) {
                    world.prepare(&name, ShardId(*shard));
                }
            }
            Step::BeginSum => {
                let at = world.tick();
                sums.push((at, BTreeMap::new()));
            }
            Step::Look(sum, shard) => {
                let Some((at, _)) = sums.iter().rev().nth(*sum) else { continue };
                let at = *at;
                let found = world.scan(ShardId(*shard), at).values().sum();
                let index = sums.len() - 1 - sum;
                let before = sums[index].1.insert(*shard, found);
                prop_assert!(before.is_none_or(|before| before == found), "a second look sees the same");
                if sums[index].1.len() == SHARDS as usize {
                    prop_assert_eq!(total(&sums[index].1), all, "at {:?}", at);
                }
            }
            Step::Sweep(shard) => world.sweep(ShardId(*shard)),
            Step::Expire => world.clock += DEADLINE,
            Step::Restart(shard) => drop(world.restart(ShardId(*shard))),
        }
    }
    // A later read at the same timestamp finds the same.
    for (at, mut seen) in sums {
        for shard in 0..SHARDS {
            let found = world.scan(ShardId(shard), at).values().sum();
            let before = seen.insert(shard, found);
            prop_assert!(before.is_none_or(|before| before == found), "shard {} at {:?}", shard, at);
        }
        prop_assert_eq!(total(&seen), all, "at {:?}", at);
    }
    world.clock += 2 * DEADLINE;
    (0..SHARDS).for_each(|shard| world.sweep(ShardId(shard)));
    let at = world.tick();
    let last: u32 = (0..SHARDS).map(|shard| world.peek_all(ShardId(shard), at).values().sum::<u32>()).sum();
    prop_assert_eq!(last, all, "no money was lost or made");
    let committed = |txn: &&world::Txn| matches!(txn.verdict, Some(Verdict::Committed(_)));
    for txn in world.txns.values().filter(committed) {
        let Some(Verdict::Committed(commit_ts)) = txn.verdict else { continue };
        for ((shard, account), value) in &txn.writes {
            prop_assert_eq!(world.peek(*shard, account, commit_ts), *value, "acknowledged transfers are there");
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: phoenixmldb_scale::cases(400, 6_000), ..ProptestConfig::default() })]

    #[test]
    fn the_total_is_the_same_at_every_timestamp(steps in prop::collection::vec(step(), 1..160)) {
        run(&steps)?;
    }
}
