//! Golden scripts: what happens to transactions when coordinators die, messages are late and shards restart.
//!
//! A script in `scripts/` is a list of commands. The output of each command stands below it, indented. Lines with `#`
//! are comments. With `PHOENIXMLDB_GOLDEN=write` the tests write the output anew instead of comparing it.
//!
//! | command | what it does |
//! |---|---|
//! | `shards s1 s2` | creates shards |
//! | `begin t1 anchor s1 [serializable]` | begins a transaction |
//! | `get t1 s1 a`, `scan t1 s1`, `set t1 s1 a 5`, `set t1 s1 a -` | reads and writes in it; `-` deletes |
//! | `commit t1 [until ACTION]` | runs the whole protocol, or until its coordinator dies after an action |
//! | `prepare t1 s1`, `decide t1 N`, `resolve t1 s1 N`, `abort t1 s1` | sends one step, again or late; `resolve t1 s1 -` aborts |
//! | `put s1 a 5` | writes outside of transactions |
//! | `read s1 a [N]`, `locks s1`, `status t1 s1` | shows a document (at timestamp N), locks, or the state of a transaction |
//! | `resolved s1` | raises the resolved timestamp as far as possible |
//! | `collect s1 N` | raises the safe point to N and removes old versions |
//! | `restart s1` | a replica replays its log |
//! | `expire` | time passes until every deadline is over |
//! | `sweep s1` | the shard's leader finishes transactions of dead coordinators |
//! | `forget s1` | the shard forgets finished transactions |
//! | `drop s1` | the container is deleted on the shard |

#[allow(dead_code)] // the property tests use other parts of it
use crate::world;
use crate::world::{CONTAINER, DEADLINE, World};
use phoenixmldb_shard::txn::{Action, TxnCommand};
use phoenixmldb_shard::{ShardCommand, safe_point};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{Cf, Kv, version_gc};
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::collections::BTreeSet;
use std::path::Path;

fn shard(word: &str) -> ShardId {
    ShardId(word.strip_prefix('s').unwrap().parse().unwrap())
}

fn content(word: &str) -> Option<u32> {
    (word != "-").then(|| word.parse().unwrap())
}

fn shown(content: Option<u32>) -> String {
    content.map_or_else(|| "nothing".to_owned(), |content| content.to_string())
}

fn kind(action: &Action) -> String {
    match action {
        Action::Prepare(shard) => format!("prepare s{shard}"),
        Action::TakeTimestamp => "timestamp".to_owned(),
        Action::Refresh(shard, _) => format!("refresh s{shard}"),
        Action::Decide(_) => "decide".to_owned(),
        Action::CommitLast => "commit".to_owned(),
        Action::Abort => "abort".to_owned(),
        Action::Answer(_) => "answer".to_owned(),
        Action::Resolve(shard, _) => format!("resolve s{shard}"),
    }
}

fn commit(world: &mut World, txn: &str, until: &str, out: &mut Vec<String>) {
    world.start_commit(txn);
    loop {
        let state = world.txns.get_mut(txn).unwrap();
        if state.actions.is_empty() {
            break;
        }
        let action = state.actions.remove(0);
        let words = world.act(txn, &action);
        out.append(&mut world.notes);
        out.push(format!("{txn} {words}"));
        if kind(&action) == until {
            out.push(format!("the coordinator of {txn} dies"));
            return;
        }
    }
    assert!(until.is_empty(), "the commit of {txn} never did {until:?}");
    if world.txns[txn].protocol.is_none() {
        let verdict = world.txns[txn].verdict.clone().unwrap();
        out.append(&mut world.notes);
        out.push(format!("{txn} in one entry: {}", world.show_verdict(&verdict)));
    }
}

fn step(world: &mut World, words: &[&str], out: &mut Vec<String>) {
    let say = match words {
        ["shards", ids @ ..] => {
            *world = World::new(ids.iter().map(|id| shard(id).0));
            return;
        }
        ["begin", txn, "anchor", at, rest @ ..] => {
            let id = world.begin(txn, shard(at), rest == ["serializable"]);
            format!("{txn} begins at {}", id.start_ts.0)
        }
        ["get", txn, at, name] => format!("{txn} sees {at}/{name}: {}", shown(world.txn_read(txn, shard(at), name))),
        ["scan", txn, at] => format!("{txn} sees {at}: {:?}", world.txn_scan(txn, shard(at))),
        ["set", txn, at, name, value] => {
            let key = (shard(at), (*name).to_owned());
            world.txns.get_mut(*txn).unwrap().writes.insert(key, content(value));
            return;
        }
        ["commit", txn] => return commit(world, txn, "", out),
        ["commit", txn, "until", action @ ..] => return commit(world, txn, &action.join(" "), out),
        ["prepare", txn, at] => {
            let outcome = world.prepare(txn, shard(at));
            format!("{txn} prepare {at}: {}", world.show(&outcome))
        }
        ["decide", txn, at] => {
            let id = world.txns[*txn].id;
            let step = TxnCommand::Decide { txn: id, commit_ts: Timestamp(at.parse().unwrap()) };
            let outcome = world.apply(id.anchor, &ShardCommand::Transaction(step));
            format!("{txn} decide {at}: {}", world.show(&outcome))
        }
        ["resolve", txn, at, decision] => {
            let commit_ts = content(decision).map(|at| Timestamp(u64::from(at)));
            let step = TxnCommand::Resolve { txn: world.txns[*txn].id, commit_ts, last: false };
            let outcome = world.apply(shard(at), &ShardCommand::Transaction(step));
            format!("{txn} resolve {at}: {}", world.show(&outcome))
        }
        ["abort", txn, at] => {
            let step = TxnCommand::Abort { txn: world.txns[*txn].id, now: Timestamp::MAX };
            let outcome = world.apply(shard(at), &ShardCommand::Transaction(step));
            format!("{txn} abort {at}: {}", world.show(&outcome))
        }
        ["put", at, name, value] => {
            let outcome = world.put(shard(at), name, content(value));
            out.append(&mut world.notes);
            format!("put {at}/{name}: {}", world.show(&outcome))
        }
        ["read", at, name] => {
            let now = world.tick();
            let seen = world.read(shard(at), name, now);
            out.append(&mut world.notes);
            format!("{at}/{name} at {}: {}", now.0, shown(seen))
        }
        ["read", at, name, ts] => {
            let seen_at = Timestamp(ts.parse().unwrap());
            if !safe_point::is_readable(&*world.shards[&shard(at)].kv.snapshot(), shard(at), seen_at).unwrap() {
                out.push(format!("{at}/{name} at {ts}: too old"));
                return;
            }
            let seen = world.read(shard(at), name, seen_at);
            out.append(&mut world.notes);
            format!("{at}/{name} at {ts}: {}", shown(seen))
        }
        ["locks", at] => {
            let locks = world.locks(shard(at));
            let locks: Vec<String> =
                locks.into_iter().map(|(name, txn)| format!("{name} by {}", world.name_of(txn))).collect();
            format!("locks on {at}: {}", if locks.is_empty() { "none".to_owned() } else { locks.join(", ") })
        }
        ["status", txn, at] => {
            format!("{txn} on {at}: {}", world::show_status(world.status(shard(at), world.txns[*txn].id)))
        }
        ["resolved", at] => {
            let ts = world.tick();
            world.apply(shard(at), &ShardCommand::AdvanceResolved { ts });
            let view = world.shards[&shard(at)].kv.snapshot();
            let reached = phoenixmldb_shard::meta::timestamp(&*view, shard(at), MetaTag::Resolved).unwrap();
            format!("{at} is resolved up to {} at {}", reached.0, ts.0)
        }
        ["collect", at, below] => {
            let (at, below) = (shard(at), Timestamp(below.parse().unwrap()));
            let count =
                |world: &World| world.shards[&at].kv.snapshot().scan(Cf::Write, keyspace::shard_range(at)).count();
            let found = version_gc::find(&*world.shards[&at].kv.snapshot(), at, below, None, (9, 99)).unwrap();
            let before = count(world);
            world.apply(at, &ShardCommand::CollectGarbage { below, documents: found.documents });
            let point = safe_point::get(&*world.shards[&at].kv.snapshot(), at).unwrap();
            format!("s{at} collects {} versions; its safe point is {}", before - count(world), point.0)
        }
        ["restart", at] => format!("{at} replays {} entries", world.restart(shard(at))),
        ["expire"] => {
            world.clock += DEADLINE;
            return;
        }
        ["sweep", at] => {
            world.sweep(shard(at));
            out.append(&mut world.notes);
            return;
        }
        ["forget", at] => {
            let now = world.tick();
            format!("{at} forgets what began before {}", world.forget(shard(at), now).0)
        }
        ["drop", at] => {
            let command = ShardCommand::RetainContainers { below: ContainerId(CONTAINER.0 + 1), live: BTreeSet::new() };
            let outcome = world.apply(shard(at), &command);
            format!("{at} drops the container: {}", world.show(&outcome))
        }
        other => panic!("no such command: {other:?}"),
    };
    out.push(say);
}

/// What a line of output begins with.
const INDENT: &str = "    ";

/// Runs the commands of a script. Returns its text with their present output.
fn run(script: &str) -> String {
    let (mut world, mut text) = (World::default(), String::new());
    for line in script.lines().filter(|line| !line.starts_with(INDENT)) {
        text += &format!("{line}\n");
        if line.starts_with('#') || line.trim().is_empty() {
            continue;
        }
        let mut out = Vec::new();
        step(&mut world, &line.split_whitespace().collect::<Vec<_>>(), &mut out);
        // What recovery did during the command comes first.
        let notes = std::mem::take(&mut world.notes);
        out.splice(0..0, notes);
        out.iter().for_each(|output| text += &format!("{INDENT}{output}\n"));
    }
    // Replaying the whole log has to give the same state.
    for shard in world.shards.keys().copied().collect::<Vec<_>>() {
        world.restart(shard);
    }
    text
}

#[test]
fn commands_have_the_output_below_them() {
    let is_writing = std::env::var("PHOENIXMLDB_GOLDEN").is_ok_and(|mode| mode == "write");
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
    let mut files: Vec<_> = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert!(files.len() >= 9, "{} has one script for each kind of failure", folder.display());
    let mut different = Vec::new();
    for file in files {
        let expected = std::fs::read_to_string(&file).unwrap();
        let found = run(&expected);
        if is_writing {
            std::fs::write(&file, found).unwrap();
        } else if found != expected {
            different.push(format!("{}:\n{found}", file.display()));
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
}
