//! What a node has found out about the JSON shard keys of its containers; see `key_survey.rs`.

use crate::limits::KEY_SURVEY_PAUSE_MS;
use parking_lot::Mutex;
use phoenixmldb_types::{ClusterMap, ContainerId, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy)]
pub(crate) enum Finding {
    /// No snapshot from this one on has an array or an object as a key.
    ScalarSince(Timestamp),
    Composite {
        at: Instant,
    },
    Failed {
        at: Instant,
    },
}

impl Finding {
    pub(crate) fn is_outdated(self) -> bool {
        match self {
            Self::ScalarSince(_) => false,
            Self::Composite { at } | Self::Failed { at } => at.elapsed() >= Duration::from_millis(KEY_SURVEY_PAUSE_MS),
        }
    }
}

/// Locked while a search runs.
type Survey = Arc<tokio::sync::Mutex<Option<Finding>>>;

/// What a node knows, by container and timeline: a loss of data can bring deleted documents back.
#[derive(Default)]
pub(crate) struct KeySurveys(Mutex<BTreeMap<(ContainerId, u64), Survey>>);

impl KeySurveys {
    pub(crate) fn of(&self, map: &ClusterMap, container: ContainerId) -> Survey {
        let timeline = map.shards.timeline();
        let mut all = self.0.lock();
        if !all.contains_key(&(container, timeline)) {
            all.retain(|(id, of), _| *of == timeline && map.containers.iter().any(|known| known.id == *id));
        }
        all.entry((container, timeline)).or_default().clone()
    }
}
