//! Faults of nodes, networks, disks and clocks, drawn from the seed. Nodes lose power or are paused, links are cut, messages are
//! late, lost or repeated, disks are slow, hung, full, lost or older copies of themselves, logs are lost or applied
//! slowly, and clocks jump. Replicas move at the same time.

use crate::history::History;
use crate::hung_disks::{end_stalls, stall_disks};
use crate::world::{DiskCopy, Node, World};
use phoenixmldb_raft::testing::{Dice, Setup, Weather};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Longest jump of a wall clock, in milliseconds, forwards or backwards.
const JUMP_MS_MAX: u64 = 3_600_000;

/// Longest power cut of all nodes, in milliseconds.
const BLACKOUT_MS_MAX: u64 = 1_000;

/// Most restarts of a node that dies again and again, and its longest life between two of them, in milliseconds: too
/// short for a snapshot.
const LIVES_MAX: u64 = 6;
const LIFE_MS_MAX: u64 = 300;

/// Longest pause of a process, in milliseconds: long enough for the others to elect new leaders.
const PAUSE_MS_MAX: u64 = 1_000;

/// How often in a row a node is cut off, and for how long, in milliseconds: it returns while the others are voting.
const BRIEF_CUTS: u64 = 3;
const BRIEF_CUT_MS: (u64, u64) = (150, 350);

/// Longest time to apply an entry on a slow node, in milliseconds: enough to fall behind the clients.
const APPLY_DELAY_MS_MAX: u64 = 50;

/// Most entries that a shortened log loses in each group.
const LOST_ENTRIES_MAX: u64 = 30;

/// Longest name lookup, and longest TCP connect or TLS handshake, in milliseconds: several times what a caller waits.
const LOOKUP_MS_MAX: u64 = 2_500;
const HANDSHAKE_MS_MAX: u64 = 700;

/// Causes faults, and some repairs in between, and repairs everything at the end. Returns the number of faults.
pub async fn disturb(world: &Arc<World>, history: &History, interventions: u64) -> u64 {
    let mut dice = Dice::new(world.seed() ^ 0xfa_17);
    // Half of the histories have a bad network from the start, because single lost answers find bugs that cuts do not.
    let mut faults = 0;
    let mut replicas = BTreeMap::new();
    if dice.chance(500) {
        change_weather(world, history, &mut dice);
        faults += 1;
    }
    let stalling = tokio::spawn(stall_disks(world.clone()));
    let mut dialing = Dice::new(world.seed() ^ 0xd1_a1);
    let dialing_per_mille = if dialing.chance(400) { 300 } else { 0 };
    for nth in 0..interventions {
        if dialing.chance(dialing_per_mille) {
            slow_down_dialing(world, history, &mut dialing);
            faults += 1;
        }
        if nth == interventions / 2 {
            world.finish_upgrade();
        }
        tokio::time::sleep(Duration::from_millis(dice.between(50, 1_500))).await;
        let at = world.any_place(&mut dice);
        faults += u64::from(intervene(world, history, &mut dice, &mut replicas, at).await);
    }
    stalling.abort();
    end_stalls(world);
    world.finish_upgrade();
    world.network.heal();
    world.network.set_weather(Weather::default());
    for (at, node) in world.nodes.iter().enumerate() {
        node.clock.jump(0);
        node.log.set_sync_ms((0, 2));
        node.log.set_full(false);
        set_apply_delay(world, at, Duration::ZERO);
        if world.is_ending(at) {
            world.crash(at).await;
        }
        world.boot(at).await;
    }
    // A write to a full disk may have ended another process in the meantime.
    tokio::time::sleep(Duration::from_millis(LAST_EXIT_MS)).await;
    for at in 0..world.nodes.len() {
        world.boot(at).await;
    }
    history.note("all faults end");
    faults
}

/// Longest time between a failed write and the end of its process, in milliseconds: openraft may notice the failure only
/// when the next message arrives.
const LAST_EXIT_MS: u64 = 2_000;

/// A random other node.
fn another_node<'a>(at: usize, world: &'a World, dice: &mut Dice) -> &'a Node {
    let places = world.places();
    let own = places.iter().position(|place| *place == at).unwrap_or(0);
    let other = own + dice.between(1, places.len() as u64 - 1) as usize;
    &world.nodes[places[other % places.len()]]
}

/// Causes a fault or repairs something. Returns whether it was a fault.
async fn intervene(
    world: &Arc<World>,
    history: &History,
    dice: &mut Dice,
    copies: &mut BTreeMap<usize, DiskCopy>,
    at: usize,
) -> bool {
    let node = &world.nodes[at];
    // Only a control plane can replace a lost disk.
    match dice.between(0, if world.config.controllers { 27 } else { 25 }) {
        0..=2 if world.is_up(at) => {
            history.note(&format!("{} loses power", node.name));
            world.crash(at).await;
        }
        0..=3 => {
            history.note(&format!("{} starts", node.name));
            world.boot(at).await;
            return false;
        }
        4 => {
            history.note(&format!("{} is cut off", node.name));
            world.network.isolate(&[node.id]);
        }
        5 => {
            // At least one node is on each side.
            let other = another_node(at, world, dice).id;
            let all = world.places().into_iter().map(|at| world.nodes[at].id);
            let side: Vec<u64> = all.filter(|id| *id == node.id || *id != other && dice.chance(500)).collect();
            history.note(&format!("{side:?} are cut off"));
            world.network.isolate(&side);
        }
        6 => {
            let to = another_node(at, world, dice);
            history.note(&format!("{} cannot send to {}", node.name, to.name));
            world.network.cut(node.id, to.id);
        }
        7 => change_weather(world, history, dice),
        8 => {
            let slow = dice.between(5, 120);
            history.note(&format!("the disk of {} takes up to {slow} ms", node.name));
            node.log.set_sync_ms((slow / 2, slow));
        }
        9 => {
            let offset = i64::try_from(dice.between(0, 2 * JUMP_MS_MAX)).unwrap_or(0) - JUMP_MS_MAX as i64;
            history.note(&format!("the clock of {} is {offset} ms off", node.name));
            node.clock.jump(offset);
        }
        10 if !node.log.is_full() => {
            history.note(&format!("the disk of {} is full", node.name));
            node.log.set_full(true);
        }
        10 | 11 => {
            history.note(&format!("the disk of {} has room", node.name));
            node.log.set_full(false);
            if world.is_ending(at) {
                world.crash(at).await;
            }
            world.boot(at).await;
            return false;
        }
        12 => {
            history.note("good weather");
            world.network.set_weather(Weather::default());
            return false;
        }
        13 => {
            history.note("all nodes lose power");
            // All at the same moment, so that acknowledged writes have to be on the disks, and not only in the memory
            // of other nodes.
            futures::future::join_all((0..world.nodes.len()).map(|at| world.crash(at))).await;
            tokio::time::sleep(Duration::from_millis(dice.between(0, BLACKOUT_MS_MAX))).await;
            for at in 0..world.nodes.len() {
                world.boot(at).await;
            }
        }
        14 => {
            let lives = dice.between(2, LIVES_MAX);
            history.note(&format!("{} dies {lives} times", node.name));
            for _ in 0..lives {
                world.crash(at).await;
                world.boot(at).await;
                tokio::time::sleep(Duration::from_millis(dice.between(0, LIFE_MS_MAX))).await;
            }
        }
        15 | 16 => match copies.remove(&at) {
            Some(replica) => return world.restore_older_disks(at, &replica).await,
            None => {
                history.note(&format!("a copy of the disks of {} is made", node.name));
                copies.insert(at, node.copy_disks());
                return false;
            }
        },
        19 if world.is_up(at) => {
            let pause_ms = dice.between(50, PAUSE_MS_MAX);
            history.note(&format!("{} is paused for {pause_ms} ms", node.name));
            world.network.pause(node.id, Duration::from_millis(pause_ms)).await;
        }
        20 => {
            history.note(&format!("{} is cut off briefly, several times", node.name));
            for _ in 0..BRIEF_CUTS {
                world.network.isolate(&[node.id]);
                tokio::time::sleep(Duration::from_millis(dice.between(BRIEF_CUT_MS.0, BRIEF_CUT_MS.1))).await;
                world.network.reconnect(node.id);
                tokio::time::sleep(Duration::from_millis(dice.between(BRIEF_CUT_MS.0, BRIEF_CUT_MS.1))).await;
            }
        }
        22 => {
            history.note(&format!("{} accepts no connections", node.name));
            world.network.firewall(node.id);
        }
        23 => {
            let delay_ms = dice.between(1, APPLY_DELAY_MS_MAX);
            history.note(&format!("{} takes {delay_ms} ms to apply an entry", node.name));
            set_apply_delay(world, at, Duration::from_millis(delay_ms));
        }
        24 => return world.lose_log(at, None).await,
        25 => return world.lose_log(at, Some(dice.between(1, LOST_ENTRIES_MAX))).await,
        26 | 27 => return world.lose_disk(at).await,
        _ => {
            history.note("links heal");
            world.network.heal();
            return false;
        }
    }
    true
}

/// Makes one node open all its connections again, with slow or failing lookups and slow handshakes.
fn slow_down_dialing(world: &World, history: &History, dice: &mut Dice) {
    let node = &world.nodes[world.any_place(dice)];
    let setup = Setup {
        lookup_ms: dice.between(0, LOOKUP_MS_MAX),
        lookups_fail: dice.chance(200),
        connect_ms: dice.between(0, HANDSHAKE_MS_MAX),
        handshake_ms: dice.between(0, HANDSHAKE_MS_MAX),
    };
    history.note(&format!("{} loses its connections: {setup:?}", node.name));
    world.network.connections.set_setup(node.id, setup);
    world.network.connections.close(node.id);
}

fn set_apply_delay(world: &World, at: usize, per_entry: Duration) {
    for group in world.running(at).map(|running| running.groups.all()).unwrap_or_default() {
        phoenixmldb_raft::testing::set_apply_delay(&group, per_entry);
    }
}

fn change_weather(world: &World, history: &History, dice: &mut Dice) {
    let weather = Weather {
        delay_ms: (0, dice.between(0, 60)),
        loss_per_mille: dice.between(0, 150),
        twice_per_mille: dice.between(0, 150),
    };
    history.note(&format!("{weather:?}"));
    world.network.set_weather(weather);
}
