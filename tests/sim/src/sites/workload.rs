//! Clients that transfer amounts between two containers on the primary, and one that adds them up on the standby.

use super::pair::{Pair, until};
use crate::api::{put_request, write_id};
use crate::world::{CONTAINER, KEYED_CONTAINER, LISTS_CONTAINER};
use phoenixmldb_proto::v1::{Consistency, PutDocumentRequest};
use phoenixmldb_raft::testing::Dice;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Accounts in each container. Each begins with 100.
const ACCOUNTS: u64 = 3;

/// Longest pause of a client, in milliseconds.
const PAUSE_MS_MAX: u64 = 400;

/// Rare enough that some failbacks meet no purge.
const PURGES_PER_MILLE: u64 = 60;

/// What the names of purged documents begin with.
pub(super) const PURGED: &str = "secret";

async fn pause(dice: &mut Dice) {
    sleep(Duration::from_millis(dice.between(1, PAUSE_MS_MAX))).await;
}

pub(super) async fn open_accounts(pair: &Pair) {
    for (container, number) in
        [CONTAINER, KEYED_CONTAINER].into_iter().flat_map(|it| (0..ACCOUNTS).map(move |n| (it, n)))
    {
        pair.put(container, &format!("a{number}"), &format!("<d key='k{number}'><v>100</v></d>")).await;
    }
}

pub(super) struct Clients {
    stop: Arc<AtomicBool>,
    tasks: [JoinHandle<()>; 2],
}

impl Clients {
    pub(super) async fn finish(self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.unwrap();
        }
    }
}

/// `nth` sets these clients apart from earlier ones.
pub(super) async fn start(pair: &Arc<Pair>, seed: u64, nth: u64) -> Clients {
    pair.put(CONTAINER, &format!("count{nth}"), "<n>0</n>").await;
    let stop = Arc::new(AtomicBool::new(false));
    let transfers = tokio::spawn(transfer(pair.clone(), Dice::new(seed ^ (nth + 1) << 20), nth, stop.clone()));
    let changes = tokio::spawn(churn(pair.clone(), Dice::new(seed ^ (nth + 1) << 24), nth, stop.clone()));
    Clients { stop, tasks: [transfers, changes] }
}

/// Each transfer is repeated until it is acknowledged, and counts itself, so that the count shows a lost or repeated one.
async fn transfer(pair: Arc<Pair>, mut dice: Dice, nth: u64, stop: Arc<AtomicBool>) {
    let mut done = 0;
    while !stop.load(Ordering::Relaxed) {
        let [from, to, amount, key] = [ACCOUNTS - 1, ACCOUNTS - 1, 9, 9].map(|most| dice.between(0, most));
        let query = format!(
            "let $a := doc('{CONTAINER}/a{from}')/d, $b := doc('{KEYED_CONTAINER}/a{to}')/d, $n := doc('{CONTAINER}/count{nth}')/n
             return (replace value of node $a/v with $a/v - {amount}, replace value of node $b/v with $b/v + {amount},
                     replace value of node $b/@key with 'k{key}', replace value of node $n with $n + 1)"
        );
        done += 1;
        until("a transfer", || async {
            let answer = pair.api(pair.primary()).update(&query, u128::from(100 + nth), done).await;
            if matches!(answer, Ok((200, _))) { Ok(()) } else { Err(answer) }
        })
        .await;
        pair.transfers.fetch_add(1, Ordering::Relaxed);
        pause(&mut dice).await;
    }
    let name = format!("count{nth}");
    let counted = until("a get", || async { pair.api(pair.primary()).get(CONTAINER, &name, None).await }).await;
    assert_eq!(counted.unwrap().text, format!("<n>{done}</n>"), "transfers were lost or repeated");
}

/// Puts, deletes and purges documents.
async fn churn(pair: Arc<Pair>, mut dice: Dice, nth: u64, stop: Arc<AtomicBool>) {
    for sequence in (1..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let (name, is_deletion) = (format!("c{}", dice.between(0, 5)), dice.chance(300));
        if dice.chance(PURGES_PER_MILLE) {
            let name = format!("{PURGED}{nth}.{sequence}");
            pair.put(KEYED_CONTAINER, &name, "<d key='secret'/>").await;
            pause(&mut dice).await;
            until("a deletion", || async { pair.api(pair.primary()).delete(KEYED_CONTAINER, &name, None).await }).await;
            until("a purge", || async { pair.api(pair.primary()).purge_history(KEYED_CONTAINER, &name).await }).await;
        }
        let write_id = Some(write_id(u128::from(200 + nth), sequence));
        let content = format!("<d><v>{nth}.{sequence}</v></d>");
        until("a change", || async {
            let (api, write_id) = (pair.api(pair.primary()), write_id.clone());
            if is_deletion {
                api.delete(LISTS_CONTAINER, &name, write_id).await.map(drop)
            } else {
                api.put(PutDocumentRequest { write_id, ..put_request(LISTS_CONTAINER, &name, &content) })
                    .await
                    .map(drop)
            }
        })
        .await;
        pause(&mut dice).await;
    }
}

pub(super) async fn read_standby(pair: Arc<Pair>, seed: u64) {
    let mut dice = Dice::new(seed ^ 0x7e_ad);
    let query = format!(
        "let $v := (collection('{CONTAINER}'), collection('{KEYED_CONTAINER}'))/d/v return count($v) || ' ' || sum($v)"
    );
    loop {
        pause(&mut dice).await;
        let site = 1 - pair.primary();
        if pair.sites[site].map().site.standby.is_some()
            && let Ok(items) = pair.api(site).query_as(&query, Consistency::Stale).await
        {
            pair.standby_reads.fetch_add(1, Ordering::Relaxed);
            if items[0].text != format!("{} {}", 2 * ACCOUNTS, 200 * ACCOUNTS) {
                pair.history
                    .violation("standby", format!("site {site} has these accounts and total: {}", items[0].text));
            }
        }
    }
}
