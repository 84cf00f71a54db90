//! A client that deletes a container and creates it again, over and over, through random nodes. Nodes learn of these
//! changes at different times, but their answers have to be right at once:
//!
//! | after an acknowledged | strong reads through any node return |
//! |---|---|
//! | put | the document, from this life of the container |
//! | deletion | nothing |

use super::{Clients, value_of};
use crate::api::{self, Api, put_request, write_id};
use phoenixmldb_proto::v1::PutDocumentRequest;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::Code;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const CONTAINER: &str = "renewed";

/// Documents in each life of the container. They lie on several shards.
const DOCUMENTS: u64 = 3;

fn name(number: u64) -> String {
    format!("{number}.xml")
}

impl Clients {
    /// Repeats a step on random nodes until it is acknowledged. Returns false if the run ends before.
    async fn repeat_until_acknowledged<Fut>(&self, dice: &mut Dice, what: &str, step: impl Fn(Api) -> Fut) -> bool
    where
        Fut: Future<Output = api::Result<()>>,
    {
        while !self.stopped() {
            let Some(api) = self.random_node(dice) else {
                self.pause(dice).await;
                continue;
            };
            match step(api).await {
                Ok(()) => {
                    self.answered.fetch_add(1, Ordering::Relaxed);
                    self.history.note(&format!("{CONTAINER}: {what}"));
                    return true;
                }
                Err(error) if error.code == Code::ContainerNotFound => {
                    self.history.violation("renewed", format!("{what}: {error}, and it is there"));
                    return false;
                }
                Err(error) => self.history.note(&format!("{CONTAINER}: {what} unknown: {error}")),
            }
            self.pause(dice).await;
        }
        false
    }

    /// Deletes and creates the container until the run ends.
    pub async fn renewer(self: Arc<Self>, client: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (client << 56));
        let session = u128::from(self.world.seed()) << 64 | u128::from(client) << 32;
        let mut sequence = 0;
        for life in 1_u64.. {
            let creation = session | u128::from(2 * life);
            let create = |api: Api| async move { api.create_container(CONTAINER, Some(creation)).await };
            if !self.repeat_until_acknowledged(&mut dice, &format!("created for life {life}"), create).await {
                return;
            }
            for number in 0..DOCUMENTS {
                sequence += 1;
                let put = |api: Api| async move {
                    let request = put_request(CONTAINER, &name(number), &format!("<v>{life}</v>"));
                    api.put(PutDocumentRequest { write_id: Some(write_id(session, sequence)), ..request })
                        .await
                        .map(drop)
                };
                if !self.repeat_until_acknowledged(&mut dice, &format!("put {number} of life {life}"), put).await {
                    return;
                }
            }
            self.check_documents(&mut dice, Some(life)).await;
            self.pause(&mut dice).await;
            let delete = |api: Api| async move { api.delete_container(CONTAINER, creation + 1).await };
            if !self.repeat_until_acknowledged(&mut dice, &format!("deleted after life {life}"), delete).await {
                return;
            }
            self.check_documents(&mut dice, None).await;
        }
    }

    /// Reads all documents through random nodes. They have to be from this life of the container, or missing if there
    /// is none.
    async fn check_documents(&self, dice: &mut Dice, life: Option<u64>) {
        for number in 0..DOCUMENTS {
            let Some(api) = self.random_node(dice) else { continue };
            let name = name(number);
            let found = match api.get(CONTAINER, &name, None).await {
                Ok(found) => found.and_then(|found| value_of(&found.text)),
                Err(error) if error.code == Code::ContainerNotFound => None,
                Err(_) => continue,
            };
            self.history.note(&format!("{CONTAINER}: {name} is {found:?}"));
            if found != life {
                self.history
                    .violation("renewed", format!("{name} is of life {found:?}, and the container in {life:?}"));
            }
        }
    }
}
