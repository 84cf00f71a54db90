//! Clients that patch one JSON document over HTTP, each its own member.
//!
//! No patch may undo that of another client, and a repeated patch must report the version of the first.

use super::Clients;
use crate::world::CONTAINER;
use futures::future::join_all;
use phoenixmldb_raft::testing::Dice;
use std::sync::Arc;

const PATCHERS: u64 = 2;

const NAME: &str = "patched/a.json";

/// Statuses that no fault explains.
const WRONG_STATUSES: [u16; 5] = [400, 404, 415, 422, 500];

const FIRST_SESSION: u128 = 0xD1_0000_0000;

impl Clients {
    pub(crate) async fn patchers(self: Arc<Self>) {
        let mut dice = Dice::new(self.world.seed() ^ 0x9a7c);
        if self.write_json("PUT", "{}", FIRST_SESSION, 1, &mut dice).await.is_some() {
            join_all((1..=PATCHERS).map(|client| self.patch(client))).await;
        }
    }

    async fn patch(&self, client: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (client << 57));
        let session = FIRST_SESSION + u128::from(client);
        for sequence in (1..).take_while(|_| !self.stopped()) {
            let member = format!("\"c{client}\":\"{sequence}\"");
            let patch = format!("{{{member}}}");
            let Some(first) = self.write_json("PATCH", &patch, session, sequence, &mut dice).await else { return };
            let Some(again) = self.write_json("PATCH", &patch, session, sequence, &mut dice).await else { return };
            if again != first {
                self.history.violation("patch", format!("{patch} has made the versions {first} and {again}"));
            }
            if let Some(api) = self.random_node(&mut dice)
                && let Ok(found) = api.get(CONTAINER, NAME, None).await
                && !found.as_ref().is_some_and(|found| found.text.contains(&member))
            {
                self.history.violation("patch", format!("{patch} is missing from {found:?}"));
            }
        }
    }

    /// Repeats a request until it succeeds, and returns the entity tag. `None`: a rule is broken.
    async fn write_json(
        &self,
        method: &str,
        body: &str,
        session: u128,
        sequence: u64,
        dice: &mut Dice,
    ) -> Option<String> {
        let media_type = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
        loop {
            self.pause(dice).await;
            let Some(api) = self.random_node(dice) else { continue };
            let request = axum::extract::Request::builder().method(method).header("Content-Type", media_type);
            let path = format!("/v1/containers/{CONTAINER}/documents/{NAME}");
            let answer = api.write_over_http(request, &path, body, session, sequence).await;
            self.history.note(&format!("{method} {body} on {}: {answer:?}", api.node()));
            match answer {
                Ok(answer) if answer.status < 300 => return Some(answer.entity_tag),
                Ok(answer) if WRONG_STATUSES.contains(&answer.status) => {
                    self.history.violation("patch", format!("{answer:?}"));
                    return None;
                }
                Ok(_) | Err(_) => {}
            }
        }
    }
}
