//! Two documents that always share a value keep changing their shard keys, while a unique index on that value is created, canceled,
//! rebuilt and dropped.
//!
//! No build of that index succeeds, and a lookup of the value finds both documents.

use super::Clients;
use crate::api::put_request;
use phoenixmldb_proto::v1;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::{ContainerName, DirectoryState, IndexChange, IndexDefinition};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const CONTAINER: &str = "twins";
const NAMES: [&str; 2] = ["a.xml", "b.xml"];
const INDEX: &str = "@mail";
/// So many that most changes of a key move the document to another shard.
const KEYS: u64 = 16;

impl Clients {
    pub(crate) async fn twins(self: Arc<Self>) {
        let mut dice = Dice::new(self.world.seed() ^ (23 << 56));
        let request = v1::CreateContainerRequest {
            name: CONTAINER.to_owned(),
            options: Some(v1::ContainerOptions { shard_key_path: "/t/@key".to_owned(), ..Default::default() }),
            if_not_exists: true,
            ..Default::default()
        };
        while !self.stopped() {
            if let Some(api) = self.random_node(&mut dice)
                && api.create_container_as(request.clone()).await.is_ok()
                && self.move_twin(NAMES[0], &mut dice).await
                && self.move_twin(NAMES[1], &mut dice).await
            {
                futures::join!(self.move_twins_during_builds(), self.change_twin_index(&mut dice));
                return self.leave_no_disk_space_on(None);
            }
            self.pause(&mut dice).await;
        }
    }

    fn twin_index_state(&self) -> Option<DirectoryState> {
        let map = self.world.map();
        let container = map.containers.iter().find(|known| known.name.as_str() == CONTAINER)?;
        container.directory_of(INDEX).map(|directory| directory.state.clone())
    }

    /// That node pauses its part of a build, so that the twins can move between shards that it has and has not read.
    fn leave_no_disk_space_on(&self, place: Option<usize>) {
        for at in 0..self.world.nodes.len() {
            if let Some(running) = self.world.running(at) {
                running.groups.set_spare_disk_bytes(if place == Some(at) { 0 } else { u64::MAX });
            }
        }
    }

    /// Returns whether the write was acknowledged.
    async fn move_twin(&self, name: &str, dice: &mut Dice) -> bool {
        let Some(api) = self.random_node(dice) else { return false };
        let content = format!(r#"<t key="{}" mail="m"/>"#, dice.between(1, KEYS));
        api.put(put_request(CONTAINER, name, &content)).await.is_ok()
    }

    async fn move_twins_during_builds(&self) {
        let mut dice = Dice::new(self.world.seed() ^ (23 << 56) ^ (1 << 48));
        while !self.stopped() {
            self.pause(&mut dice).await;
            if self.twin_index_state() == Some(DirectoryState::Building) || dice.chance(100) {
                self.move_twin(NAMES[dice.between(0, 1) as usize], &mut dice).await;
            }
        }
    }

    async fn change_twin_index(&self, dice: &mut Dice) {
        let container = ContainerName::parse(CONTAINER).expect("a checked name");
        let definition = IndexDefinition::parse(&format!("{INDEX} unique")).expect("a checked definition");
        while !self.stopped() {
            sleep(Duration::from_millis(dice.between(200, 1_000))).await;
            let change = match self.twin_index_state() {
                None => IndexChange::create(definition.clone(), true),
                Some(DirectoryState::Complete(_)) => {
                    return self.history.violation("unique", "an index is complete although the twins share a value");
                }
                Some(DirectoryState::Building) if dice.chance(60) => IndexChange::Cancel,
                Some(DirectoryState::Building) => {
                    if dice.chance(250) {
                        self.leave_no_disk_space_on(None);
                    }
                    continue;
                }
                Some(_) if dice.chance(300) => IndexChange::Drop { name: INDEX.to_owned(), if_exists: true },
                Some(_) => IndexChange::rebuild(Some(INDEX.to_owned())),
            };
            // With the other seeds, the builds of other clients are not delayed.
            if self.world.seed().is_multiple_of(2) {
                self.leave_no_disk_space_on(Some(dice.between(0, self.world.config.nodes - 1) as usize));
            }
            self.history.note(&format!("twins: {change:?}"));
            self.world.change_indexes(&container, &change).await;
            let query = format!("count(collection('{CONTAINER}')/t[{INDEX} = 'm'])");
            if let Some(api) = self.random_node(dice)
                && let Ok(items) = api.query(&query).await
                && items.first().is_none_or(|count| count.text != "2")
            {
                self.history.violation("unique", format!("{query} is {items:?}"));
            }
        }
    }
}
