//! How well a cluster is, as text for people and as a report for programs. Pure functions of a snapshot.
//!
//! `docs/status.schema.json` describes the report.
//!
//! | file | what |
//! |---|---|
//! | `health` | one word for all, and whether shards are spread evenly |
//! | [`attention`] | what needs an operator |
//! | `advice` | what to do about a node that is not healthy |
//! | [`overload`], `limits` | nodes that are short of memory or have a long queue |
//! | [`waiting`] | the conditions of `status --wait` |
//! | [`rebalancing`] | the duration and progress of a rebalance |
//! | [`quorum`], `survival` | which nodes the cluster can do without; whether it survives the loss of a node or a zone |
//! | `text` | `status` as text |
//! | `findings` | everything that `doctor` finds, with what it can cost |
//! | `node_page` | what `doctor` reads from the metrics of a node |
//! | [`facts`] | totals and skew, as the dashboard shows them |
//! | [`operations`] | background operations as text |
//! | [`bulk_update`] | the progress of a bulk update as JSON |
//! | [`query_statistics`] | the costs of query shapes as JSON and as table cells |
//! | [`mod@format`] | numbers, sizes and durations as text |

#![allow(missing_docs)] // only our own binaries and tests import this crate

pub mod advice;
pub mod attention;
pub mod bulk_update;
pub mod facts;
mod findings;
#[cfg(test)]
mod findings_test;
#[cfg(any(test, feature = "testing"))]
pub mod fixture;
pub mod format;
mod health;
mod limits;
mod node_page;
pub mod operations;
pub mod overload;
pub mod query_statistics;
pub mod quorum;
pub mod rebalancing;
#[cfg(test)]
mod status_test;
mod survival;
mod text;
pub mod waiting;

use health::shards_state;
use phoenixmldb_proto::admin::ClusterSnapshot;
use serde::Serialize;

pub use findings::{Finding, Known, findings};
pub use health::{Health, balanced, headline, health, healthy};
pub use node_page::NodePage;
pub use survival::Survival;
pub use text::{details, render, standby_line, trusted_hosts};

/// The snapshot, and what follows from it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report<'a> {
    health: Health,
    /// The brackets of the last line of the text: `balanced`, `unbalanced 23%`, `1 unavailable`, …
    shards_state: String,
    balanced: bool,
    #[serde(flatten)]
    cluster: &'a ClusterSnapshot,
    attention: Vec<attention::Attention<'a>>,
}

impl<'a> Report<'a> {
    #[must_use]
    pub fn new(cluster: &'a ClusterSnapshot) -> Self {
        Self {
            health: health(cluster),
            shards_state: shards_state(cluster),
            balanced: balanced(cluster),
            cluster,
            attention: attention::attention(cluster),
        }
    }
}
