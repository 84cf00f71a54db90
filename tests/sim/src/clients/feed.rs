//! A client that mirrors a container from its change feed, through any node, while others write to it.
//!
//! Every event has to follow the version that a strong read finds just before it, and the mirror has to equal a listing
//! after every page. An earlier state has to stay the same, and readable for as long as the history promises.

use super::Clients;
use crate::api::Api;
use crate::world::{CONTAINER, KEYED_CONTAINER, LISTS_CONTAINER};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::{ChangeKind, ContainerSettings, DocumentVersion, ListChangesRequest};
use phoenixmldb_protocol::transport::Position;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::{Code, DocumentName, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Longer than the shards keep versions anyway, and shorter than most runs.
const HISTORY_MS: u64 = 9_000;
/// Longest time until the feed of a repaired cluster has caught up.
const CATCH_UP: Duration = Duration::from_secs(30);

type Versions = BTreeMap<String, u64>;

/// A container at one timestamp.
#[derive(Clone)]
struct State {
    at: Timestamp,
    versions: Versions,
    /// Before the timestamp was issued.
    asked: Instant,
}

impl State {
    fn is_promised(&self) -> bool {
        self.asked.elapsed() < Duration::from_millis(HISTORY_MS)
    }
}

#[derive(Clone)]
struct Mirror {
    versions: Versions,
    last: Position,
    cursor: Option<String>,
}

async fn list(api: &Api, container: &str, at: Option<Timestamp>) -> Result<State, PublicError> {
    let asked = Instant::now();
    let listed = api.list(container, at.map(|at| at.0)).await?;
    let versions = listed.documents.into_iter().map(|info| (info.name, info.version)).collect();
    Ok(State { at: Timestamp(listed.read.unwrap_or_default().read_timestamp), versions, asked })
}

impl Clients {
    /// Repeats the change until it is acknowledged.
    pub(super) async fn set_retention(&self, container: &str, change: ContainerSettings, dice: &mut Dice) {
        let call = self.next_settings_call();
        loop {
            if let Some(api) = self.random_node(dice)
                && api.update_container(container, change, call).await.is_ok()
            {
                return;
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    pub(crate) async fn consumer(self: Arc<Self>) {
        let mut dice = Dice::new(self.world.seed() ^ (5 << 57));
        let container = [KEYED_CONTAINER, KEYED_CONTAINER, LISTS_CONTAINER, CONTAINER][dice.between(0, 3) as usize];
        let history = |history_ms| ContainerSettings { history_ms: Some(history_ms), expire_after_ms: None };
        self.set_retention(container, history(HISTORY_MS), &mut dice).await;
        let mut states: Vec<State> = Vec::new();
        let mut mirror: Option<Mirror> = None;
        let mut stopped: Option<(Instant, Timestamp)> = None;
        while stopped.is_none_or(|(_, goal)| mirror.as_ref().is_some_and(|mirror| mirror.last.at < goal)) {
            sleep(Duration::from_millis(dice.between(20, 600))).await;
            if stopped.is_some_and(|(since, _)| since.elapsed() > CATCH_UP) {
                self.history.violation("feed", format!("the feed of {container} does not catch up"));
                break;
            }
            let Some(api) = self.random_node(&mut dice) else { continue };
            states.extend(list(&api, container, None).await);
            let Some(newest) = states.last() else { continue };
            stopped = stopped.or(self.stopped().then(|| (Instant::now(), newest.at)));
            let earlier = &states[dice.between(0, states.len() as u64 - 1) as usize];
            self.check_history(&api, container, earlier).await;
            let start =
                || Mirror { versions: earlier.versions.clone(), last: Position::end_of(earlier.at), cursor: None };
            let known = mirror.get_or_insert_with(start).clone();
            let count = [1, 2, 7, 1_000][dice.between(0, 3) as usize];
            match self.follow(&api, container, known.clone(), count).await {
                Ok(advanced) => mirror = Some(advanced),
                Err(error) if error.code == Code::TimestampTooOld => {
                    if states.iter().any(|state| state.at <= known.last.complete_ts() && state.is_promised()) {
                        self.history.violation("history", format!("{container} after {:?}: {error}", known.last));
                    }
                    mirror = None;
                }
                Err(error) if error.code == Code::Internal || error.code == Code::InvalidArgument => {
                    self.history.violation("feed", format!("{container} after {:?}: {error}", known.last));
                }
                Err(_) => {}
            }
        }
        self.set_retention(container, history(0), &mut dice).await;
    }

    async fn check_history(&self, api: &Api, container: &str, earlier: &State) {
        let wrong = match list(api, container, Some(earlier.at)).await {
            Ok(again) if again.versions != earlier.versions => format!("{:?}", again.versions),
            Err(error) if error.code == Code::TimestampTooOld && earlier.is_promised() => error.to_string(),
            Ok(_) | Err(_) => return,
        };
        self.history.violation(
            "history",
            format!("{container} at {} was {:?}, and now: {wrong}", earlier.at, earlier.versions),
        );
    }

    /// Applies one page to the mirror.
    async fn follow(&self, api: &Api, container: &str, mut mirror: Mirror, count: u32) -> Result<Mirror, PublicError> {
        let request = ListChangesRequest {
            container: container.to_owned(),
            after: mirror.cursor.clone().unwrap_or_default(),
            since_timestamp: mirror.cursor.is_none().then_some(mirror.last.at.0),
            limit: count,
            with_content: count == 7,
            ..ListChangesRequest::default()
        };
        let page = api.changes(request).await?;
        let complete = Timestamp(page.complete_timestamp);
        let violation = |how: String| self.history.violation("feed", format!("{container}: {how}"));
        let changes: Vec<DocumentVersion> = page.events.iter().filter_map(|event| event.change.clone()).collect();
        let reads = changes.iter().map(|change| api.get(container, &change.name, Some(change.version - 1)));
        let earlier = futures::future::try_join_all(reads.collect::<Vec<_>>()).await?;
        for ((event, change), earlier) in page.events.iter().zip(changes).zip(earlier) {
            let position = Position { at: Timestamp(change.version), name: DocumentName::parse(&change.name).ok() };
            let replaced = match change.kind() {
                ChangeKind::Put => mirror.versions.insert(change.name, change.version),
                ChangeKind::Delete | ChangeKind::Unspecified => mirror.versions.remove(&change.name),
            };
            let expected = earlier.map(|found| found.version);
            if position <= mirror.last || replaced != expected {
                violation(format!(
                    "{position:?} follows {:?}, and replaces {replaced:?} instead of {expected:?}",
                    mirror.last
                ));
            }
            mirror.last = if event.ends_commit { Position::end_of(position.at) } else { position };
        }
        mirror.last = mirror.last.max(Position::end_of(complete));
        if mirror.last.name.is_none() {
            let listed = list(api, container, Some(complete)).await?.versions;
            if listed != mirror.versions {
                violation(format!("at {} it has {listed:?}, but the mirror has {:?}", complete, mirror.versions));
            }
        }
        self.history.note(&format!("the feed of {container} has {} events up to {:?}", page.events.len(), mirror.last));
        self.feed_events.fetch_add(page.events.len() as u64, Ordering::Relaxed);
        Ok(Mirror { cursor: Some(page.cursor), ..mirror })
    }
}
