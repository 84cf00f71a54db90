//! Clients that compete for the values of a unique index and share those of a global one, while both indexes are created, canceled,
//! rebuilt and dropped. The seed decides whether the container has a shard key, and whether it is compact. A co-located container has
//! badges, which move between the users' keys.
//!
//! In every snapshot, lookups and joins agree with the documents, a complete unique index has no duplicate, and no rejected write is visible.

use super::Clients;
use super::transactions::ClientTransaction;
use crate::api::put_request;
use phoenixmldb_proto::v1;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_store::{Cf, keyspace};
use phoenixmldb_types::value_directory::entry_prefix;
use phoenixmldb_types::{Code, ContainerName, DirectoryState, GroupId, IndexChange, IndexDefinition, ValueDirectory};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const CONTAINER: &str = "users";
const BADGE_CONTAINER: &str = "badges";
const USERS: u64 = 4;
const BADGES: u64 = 2;
/// So many that a build sometimes finds no duplicate, and so few that writes often collide.
const MAILS: u64 = 9;
const TEAMS: u64 = 3;
const WRITERS: u64 = 2;
const INDEXES: [&str; 2] = ["@mail unique", "@team global"];
/// Longest time until a repaired cluster has finished all work on the directories.
const PATIENCE: Duration = Duration::from_secs(30);

fn name(number: u64) -> String {
    format!("{number}.xml")
}

fn attribute(text: &str, name: &str) -> Option<u64> {
    text.split_once(&format!(" {name}=\""))?.1.split_once('"')?.0.parse().ok()
}

fn random_user(dice: &mut Dice, serial: u64) -> String {
    let [key, mail, team] = [USERS, MAILS, TEAMS].map(|count| dice.between(1, count));
    format!(r#"<u key="{key}" mail="{mail}" team="{team}" serial="{serial}"/>"#)
}

impl Clients {
    pub(crate) async fn users(self: Arc<Self>) {
        let seed = self.world.seed();
        let mut dice = Dice::new(seed ^ (11 << 56));
        let shard_key_path = if seed % 2 == 1 { "/u/@key".to_owned() } else { String::new() };
        let request = v1::CreateContainerRequest {
            name: CONTAINER.to_owned(),
            options: Some(v1::ContainerOptions { shard_key_path, ..Default::default() }),
            placement: Some(v1::ContainerPlacement { compact: seed.is_multiple_of(5), ..Default::default() }),
            ..Default::default()
        };
        let badges = v1::CreateContainerRequest {
            name: BADGE_CONTAINER.to_owned(),
            options: Some(v1::ContainerOptions { shard_key_path: "/b/@key".to_owned(), ..Default::default() }),
            placement: Some(v1::ContainerPlacement { colocate_with: CONTAINER.to_owned(), ..Default::default() }),
            ..Default::default()
        };
        while !self.stopped() {
            if let Some(api) = self.random_node(&mut dice)
                && api.create_container_as(request.clone()).await.is_ok()
                && api.create_container_as(badges.clone()).await.is_ok()
            {
                let writers = futures::future::join_all((1..=WRITERS).map(|writer| self.write_users(writer)));
                futures::join!(writers, self.change_user_indexes(&mut dice));
                if let Err(what) = self.check_user_directories().await {
                    self.history.violation("unique", what);
                }
                return;
            }
            self.pause(&mut dice).await;
        }
    }

    fn user_directories(&self) -> Vec<ValueDirectory> {
        let map = self.world.map();
        let container = map.containers.iter().find(|known| known.name.as_str() == CONTAINER);
        container.map(|known| known.index_changes.directories.clone()).unwrap_or_default()
    }

    async fn change_user_indexes(&self, dice: &mut Dice) {
        let container = ContainerName::parse(CONTAINER).expect("a checked name");
        while !self.stopped() {
            for text in INDEXES {
                let definition = IndexDefinition::parse(text).expect("a checked definition");
                let name = definition.name().to_owned();
                let directory =
                    self.user_directories().into_iter().find(|one| one.is_primary() && one.definition == definition);
                let change = match directory.map(|directory| directory.state) {
                    None => IndexChange::Create { definition, if_not_exists: true, words_version: 0 },
                    Some(_) if dice.chance(60) => IndexChange::Drop { name, if_exists: true },
                    Some(DirectoryState::Building) if dice.chance(150) => IndexChange::Cancel,
                    Some(state)
                        if matches!(state, DirectoryState::Failed(_) | DirectoryState::Canceled) || dice.chance(60) =>
                    {
                        IndexChange::Rebuild { name: Some(name), words_version: 0, converts: None }
                    }
                    Some(_) => continue,
                };
                self.history.note(&format!("users: {change:?}"));
                self.world.change_indexes(&container, &change).await;
            }
            sleep(Duration::from_millis(dice.between(500, 2_500))).await;
        }
    }

    async fn write_users(&self, writer: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (11 << 56) ^ (writer << 48));
        for serial in (writer << 32..).take_while(|_| !self.stopped()) {
            self.pause(&mut dice).await;
            self.pause(&mut dice).await;
            let Some(api) = self.random_node(&mut dice) else { continue };
            let first = dice.between(0, USERS - 1);
            let outcome = match dice.between(0, 10) {
                10 => {
                    let badge = format!(r#"<b key="{}"/>"#, dice.between(1, USERS));
                    api.put(put_request(BADGE_CONTAINER, &name(first % BADGES), &badge)).await.map(drop)
                }
                0 => api.delete(CONTAINER, &name(first), None).await.map(drop),
                1..=4 => api.put(put_request(CONTAINER, &name(first), &random_user(&mut dice, serial))).await.map(drop),
                kind => {
                    let Some(txn) = self.begin(&mut dice, &api, kind > 6).await else { continue };
                    if kind > 6 {
                        self.audit_users(&txn, &mut dice).await;
                    } else if write_pair(&txn, first, serial, &mut dice).await.is_some() {
                        self.note_rejection(serial, txn.api.commit(&txn.id).await.map(drop));
                        continue;
                    }
                    txn.give_up().await;
                    continue;
                }
            };
            self.note_rejection(serial, outcome);
        }
    }

    fn note_rejection(&self, serial: u64, outcome: crate::api::Result<()>) {
        self.history.note(&format!("users: write {serial}: {outcome:?}"));
        if outcome.is_err_and(|error| error.code == Code::UniqueViolation) {
            self.rejected_serials.lock().insert(serial);
        }
    }

    /// `None`: a read failed.
    async fn audit_users(&self, txn: &ClientTransaction, dice: &mut Dice) -> Option<()> {
        let mut users = Vec::new();
        for number in 0..USERS {
            users.extend(txn.api.get_in(&txn.id, CONTAINER, &name(number)).await.ok()?.map(|found| found.text));
        }
        let values = |name: &'static str| users.iter().filter_map(move |user| attribute(user, name));
        let is_enforced = |directory: &ValueDirectory| {
            directory.is_unique()
                && matches!(directory.state, DirectoryState::Complete(since) if since.0 <= txn.start_timestamp)
        };
        if self.user_directories().iter().any(is_enforced) && BTreeSet::from_iter(values("mail")).len() < users.len() {
            self.history.violation("unique", format!("a mail is used twice at {}: {users:?}", txn.id));
        }
        if values("serial").any(|serial| self.rejected_serials.lock().contains(&serial)) {
            self.history.violation("unique", format!("a rejected write is stored at {}: {users:?}", txn.id));
        }
        for name in ["mail", "team"] {
            let wanted = values(name).nth(dice.between(0, USERS - 1) as usize).unwrap_or(1);
            let query = format!("count(collection('{CONTAINER}')/u[@{name} = '{wanted}'])");
            let found: usize = txn.query(&query).await?.first()?.text.parse().ok()?;
            if found != values(name).filter(|value| *value == wanted).count() {
                self.history.violation("unique", format!("{query} is {found} at {}: {users:?}", txn.id));
            }
        }
        self.audit_join(txn, &Vec::from_iter(values("key"))).await
    }

    async fn audit_join(&self, txn: &ClientTransaction, user_keys: &[u64]) -> Option<()> {
        let mut expected = 0;
        for number in 0..BADGES {
            let badge = txn.api.get_in(&txn.id, BADGE_CONTAINER, &name(number)).await.ok()?;
            let key = badge.and_then(|badge| attribute(&badge.text, "key"));
            expected += user_keys.iter().filter(|user_key| Some(**user_key) == key).count();
        }
        let query = format!(
            "count(for $u in collection('{CONTAINER}')/u, $b in collection('{BADGE_CONTAINER}')/b where $u/@key = $b/@key return 1)"
        );
        let found: usize = txn.query(&query).await?.first()?.text.parse().ok()?;
        if found != expected {
            self.history.violation("unique", format!("{query} is {found} at {}, not {expected}", txn.id));
        }
        Some(())
    }

    /// No shard has an entry of a directory that was dropped or replaced.
    fn check_removed_directories(&self) -> Result<(), String> {
        let map = self.world.map();
        let Some(container) = map.containers.iter().find(|known| known.name.as_str() == CONTAINER) else {
            return Ok(());
        };
        let kept = Vec::from_iter(container.index_changes.directories.iter().map(|known| entry_prefix(known.number)));
        for shard in &map.shards.shards {
            let Some(leader) = self.world.leading(GroupId::shard(shard.id)) else { continue };
            let view = leader.replicas.kv().snapshot();
            for pair in view.scan(Cf::Write, keyspace::container_range(shard.id, container.id.value_directories())) {
                let (_, name, _) =
                    pair.and_then(|(key, _)| keyspace::parse_version(&key)).map_err(|error| error.to_string())?;
                if !kept.iter().any(|prefix| name.as_str().starts_with(prefix)) {
                    return Err(format!("shard {} still has the entry {name} of a removed directory", shard.id));
                }
            }
        }
        Ok(())
    }

    /// Waits until all directories are at rest, and checks them as `phoenixmldb-cluster check` does.
    async fn check_user_directories(&self) -> Result<(), String> {
        self.world.late_requests_arrived().await;
        let deadline = Instant::now() + PATIENCE;
        let mut token = String::new();
        loop {
            let directories = self.user_directories();
            let running = self.world.first_running().filter(|_| !directories.iter().any(ValueDirectory::is_pending));
            if let Some(running) = running
                && let Ok(page) = running.coordinator.check_directory(CONTAINER, &token, PATIENCE).await
            {
                if !page.names.is_empty() {
                    return Err(format!("{:?} disagree with {directories:?}", page.names));
                }
                if page.next.is_empty() {
                    return self.check_removed_directories();
                }
                token = page.next;
            } else if Instant::now() > deadline {
                return Err(format!("the directories cannot be checked: {directories:?}"));
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Swaps two users, hands the values of one to the other, or replaces both.
async fn write_pair(txn: &ClientTransaction, first: u64, serial: u64, dice: &mut Dice) -> Option<()> {
    let names = [name(first), name((first + dice.between(1, USERS - 1)) % USERS)];
    let stored = async |name: &str| Some(txn.api.get_in(&txn.id, CONTAINER, name).await.ok()?.map(|found| found.text));
    let contents = match dice.between(0, 2) {
        0 => [stored(&names[1]).await?, stored(&names[0]).await?],
        1 => [None, stored(&names[0]).await?],
        _ => [Some(random_user(dice, serial)), Some(random_user(dice, serial))],
    };
    for (name, content) in names.iter().zip(contents) {
        match content {
            Some(content) => txn.api.put_in(&txn.id, CONTAINER, name, &content).await.ok()?,
            None => txn.api.delete_in(&txn.id, CONTAINER, name).await.ok()?,
        }
    }
    Some(())
}
