//! The state of the dashboard. [`mod@crate::update`] changes it, [`mod@crate::view`] draws it.

use crate::attention;
use crate::history::{History, Moment};
use crate::limits::{FILTER_COMPILED_BYTES_MAX, STALE_INTERVALS_MAX};
use crate::theme::Palette;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, Event, NodeView, ShardView};
use phoenixmldb_client::states::ShardStatus;
use phoenixmldb_client::v1::{ListQueryStatisticsResponse, QueryOrder, ShapeStatistics};
use phoenixmldb_status::facts::{self, Heat};
use phoenixmldb_status::query_statistics::ORDERS;
use phoenixmldb_status::{Health, headline, health};
use regex::{Regex, RegexBuilder};
use std::cmp::Reverse;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, clap::ValueEnum)]
pub enum Screen {
    /// Health, activity, nodes and events.
    #[default]
    Overview,
    /// Placement of shards on nodes.
    Shards,
    /// Certificates, and clients that are or would be rejected.
    Security,
    /// Queues and memory of the nodes, and the most expensive query shapes.
    Queries,
}

impl Screen {
    #[must_use]
    pub fn title(self) -> &'static str {
        match self {
            Self::Overview => "Overview",
            Self::Shards => "Shards",
            Self::Security => "Security",
            Self::Queries => "Queries",
        }
    }
}

/// The panel with the cursor.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Panel {
    Attention,
    Nodes,
    Events,
    Map,
    Shapes,
}

/// The order of the nodes. Except for names, the highest value comes first.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Sort {
    #[default]
    State,
    Name,
    Leaders,
    Requests,
    Lag,
    Disk,
}

impl Sort {
    #[must_use]
    pub fn next(self) -> Self {
        match self {
            Self::State => Self::Name,
            Self::Name => Self::Leaders,
            Self::Leaders => Self::Requests,
            Self::Requests => Self::Lag,
            Self::Lag => Self::Disk,
            Self::Disk => Self::State,
        }
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::State => "state",
            Self::Name => "name",
            Self::Leaders => "leaders",
            Self::Requests => "requests",
            Self::Lag => "lag",
            Self::Disk => "disk",
        }
    }
}

/// A regular expression, or `!` and an expression that must not match.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// The filter as it was typed. Empty: everything is shown.
    pub text: String,
    pattern: Option<Regex>,
}

impl Filter {
    /// Error: why the text is not a regular expression, in one line.
    pub fn parse(text: &str) -> Result<Self, String> {
        let pattern = text.strip_prefix('!').unwrap_or(text);
        if pattern.is_empty() {
            return Ok(Self::default());
        }
        let compiled =
            RegexBuilder::new(pattern).case_insensitive(true).size_limit(FILTER_COMPILED_BYTES_MAX).build().map_err(
                |error| error.to_string().lines().last().unwrap_or("invalid regular expression").trim().to_owned(),
            )?;
        Ok(Self { text: text.to_owned(), pattern: Some(compiled) })
    }

    /// Whether a row with these words is shown.
    #[must_use]
    pub fn shows(&self, words: &[&str]) -> bool {
        let Some(pattern) = &self.pattern else { return true };
        words.iter().any(|word| pattern.is_match(word)) != self.text.starts_with('!')
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Feed {
    /// None has arrived yet.
    Waiting,
    Live,
    Lost {
        /// When the last snapshot arrived, or when the program started.
        since_ms: u64,
        reason: String,
    },
    /// The recording is at its end.
    Ended,
}

/// The state of the dashboard.
#[derive(Clone, Debug)]
pub struct Model {
    pub screen: Screen,
    /// The panel with the cursor.
    pub panel: Panel,
    /// The cursor in each list, as an index into what is shown.
    pub attention_at: usize,
    pub node_at: usize,
    pub event_at: usize,
    pub shard_at: usize,
    pub shape_at: usize,
    /// The order of the query shapes, as an index into [`ORDERS`].
    pub order_at: usize,
    /// The latest query statistics, or why there are none. They have no history.
    pub statistics: Result<Arc<ListQueryStatisticsResponse>, String>,
    pub sort: Sort,
    pub reversed: bool,
    pub filter: Filter,
    /// The filter that is being typed.
    pub typing: Option<String>,
    /// Hides what is healthy.
    pub faults_only: bool,
    /// What shades the shard map.
    pub heat: Heat,
    /// The shard map has one column for each shard.
    pub dense: bool,
    pub palette: Palette,
    /// Whether colours may be chosen: `NO_COLOR` is not set.
    pub colors: bool,
    pub ascii: bool,
    /// The help is open.
    pub help: bool,
    /// A line for the operator, until the next key.
    pub notice: String,
    /// Whether somebody can press keys.
    pub interactive: bool,
    /// The beginning of commands for this cluster: `phoenixmldb-cluster --endpoint …`.
    pub program: String,
    pub feed: Feed,
    pub history: History,
    /// The number of the moment that is shown. `None`: always the newest.
    pub stopped_at: Option<u64>,
    /// The present time, in milliseconds of the monotonic clock.
    pub now_ms: u64,
    /// Time between two snapshots, in milliseconds.
    pub interval_ms: u32,
}

impl Model {
    #[must_use]
    pub fn new(interval_ms: u32, now_ms: u64) -> Self {
        Self {
            screen: Screen::Overview,
            panel: Panel::Nodes,
            attention_at: 0,
            node_at: 0,
            event_at: 0,
            shard_at: 0,
            shape_at: 0,
            order_at: 0,
            statistics: Err("waiting for the first response".to_owned()),
            sort: Sort::default(),
            reversed: false,
            filter: Filter::default(),
            typing: None,
            faults_only: false,
            heat: Heat::default(),
            dense: false,
            palette: Palette::default(),
            colors: true,
            ascii: false,
            help: false,
            notice: String::new(),
            interactive: true,
            program: "phoenixmldb-cluster".to_owned(),
            feed: Feed::Waiting,
            history: History::default(),
            stopped_at: None,
            now_ms,
            interval_ms,
        }
    }

    pub fn open(&mut self, screen: Screen) {
        self.screen = screen;
        self.panel = match screen {
            Screen::Overview | Screen::Security => Panel::Nodes,
            Screen::Shards => Panel::Map,
            Screen::Queries => Panel::Shapes,
        };
    }

    /// The panels of this screen, in the order in which Tab goes through them.
    #[must_use]
    pub fn panels(&self) -> &'static [Panel] {
        match self.screen {
            Screen::Overview => &[Panel::Attention, Panel::Nodes, Panel::Events],
            Screen::Shards => &[Panel::Map],
            Screen::Security => &[Panel::Nodes],
            Screen::Queries => &[Panel::Shapes],
        }
    }

    /// The snapshot on screen, with its time.
    #[must_use]
    pub fn moment(&self) -> Option<&Moment> {
        match self.stopped_at {
            Some(number) => self.history.get(number),
            None => self.history.newest(),
        }
    }

    #[must_use]
    pub fn cluster(&self) -> Option<&ClusterSnapshot> {
        self.moment().map(|moment| moment.cluster.as_ref())
    }

    /// The health of the cluster on screen. `None`: it is unknown, because no snapshots arrive.
    #[must_use]
    pub fn health(&self) -> Option<Health> {
        let cluster = self.cluster()?;
        let is_lost = self.stopped_at.is_none() && matches!(self.feed, Feed::Lost { .. });
        // Without a control leader, even a snapshot that has just arrived is stale.
        let is_silent = cluster.quorum && self.stale_ms().is_some();
        (!is_lost && !is_silent).then(|| health(cluster))
    }

    /// The health in words, once there is a snapshot.
    #[must_use]
    pub fn headline(&self) -> Option<&'static str> {
        self.cluster().map(|cluster| if self.health().is_some() { headline(cluster) } else { "~ UNKNOWN" })
    }

    /// The age of the snapshot on screen in milliseconds, if it is too old. The time for which the node itself had kept
    /// it counts, too.
    #[must_use]
    pub fn stale_ms(&self) -> Option<u64> {
        let moment = self.moment()?;
        if self.stopped_at.is_some() || self.feed == Feed::Ended {
            return None;
        }
        let age = self.now_ms.saturating_sub(moment.at_ms).saturating_add(moment.cluster.view_age_ms);
        (age > u64::from(self.interval_ms) * STALE_INTERVALS_MAX).then_some(age)
    }

    #[must_use]
    pub fn attention(&self) -> Vec<attention::Item> {
        let lost = match &self.feed {
            Feed::Lost { since_ms, reason } if self.stopped_at.is_none() => {
                Some((self.now_ms.saturating_sub(*since_ms), reason.as_str()))
            }
            Feed::Lost { .. } | Feed::Waiting | Feed::Live | Feed::Ended => None,
        };
        self.cluster().map(|cluster| attention::of(cluster, lost)).unwrap_or_default()
    }

    /// The nodes on screen, filtered and sorted. The shard map shows data nodes, sorted by name.
    #[must_use]
    pub fn nodes(&self) -> Vec<&NodeView> {
        let Some(cluster) = self.cluster() else { return Vec::new() };
        let on_map = self.screen == Screen::Shards;
        let mut nodes: Vec<&NodeView> = cluster
            .nodes
            .iter()
            .filter(|node| !on_map || node.data)
            .filter(|node| on_map || !self.faults_only || facts::urgency(node) > 0)
            .filter(|node| self.filter.shows(&[&node.name, &node.state, &node.zone, &node.control_role]))
            .collect();
        nodes.sort_by_key(|node| natural(&node.name));
        if on_map {
            return nodes;
        }
        let order = |figure: fn(&NodeView) -> f64| move |a: &&NodeView, b: &&NodeView| figure(b).total_cmp(&figure(a));
        match self.sort {
            Sort::Name => {}
            Sort::State => nodes.sort_by_key(|node| Reverse(facts::urgency(node))),
            Sort::Leaders => nodes.sort_by_key(|node| Reverse(node.shard_leaders)),
            Sort::Lag => nodes.sort_by_key(|node| Reverse(node.lag_entries)),
            Sort::Requests => nodes.sort_by(order(|node| facts::requests_per_s(node).unwrap_or(-1.0))),
            Sort::Disk => nodes.sort_by(order(|node| facts::disk(node).unwrap_or(-1.0))),
        }
        if self.reversed {
            nodes.reverse();
        }
        nodes
    }

    /// The events on screen, newest first.
    #[must_use]
    pub fn events(&self) -> Vec<&Event> {
        let events = self.cluster().map(|cluster| cluster.events.iter().rev()).into_iter().flatten();
        events
            .filter(|event| !self.faults_only || event.level != "info")
            .filter(|event| self.filter.shows(&[&event.subject, &event.text, &event.by, &event.level]))
            .collect()
    }

    #[must_use]
    pub fn shards(&self) -> Vec<&ShardView> {
        let shards = self.cluster().map(|cluster| cluster.shards.iter()).into_iter().flatten();
        shards.filter(|shard| !self.faults_only || shard.state() != ShardStatus::Ok).collect()
    }

    /// The shard under the cursor.
    #[must_use]
    pub fn shard(&self) -> Option<&ShardView> {
        let shards = self.shards();
        shards.get(self.shard_at.min(shards.len().saturating_sub(1))).copied()
    }

    /// The order in which query statistics are needed. `None`: they are not on screen, or the screen is paused.
    #[must_use]
    pub fn wanted_statistics(&self) -> Option<QueryOrder> {
        (self.screen == Screen::Queries && self.stopped_at.is_none()).then_some(ORDERS[self.order_at].1)
    }

    /// The query shapes on screen, in the order in which they have arrived.
    #[must_use]
    pub fn shapes(&self) -> Vec<&ShapeStatistics> {
        let shapes = self.statistics.iter().flat_map(|statistics| &statistics.shapes);
        shapes
            .filter(|shape| !self.faults_only || shape.errors > 0 || shape.overloaded > 0 || shape.conflicts > 0)
            .filter(|shape| self.filter.shows(&[&shape.endpoint, &shape.shape]))
            .collect()
    }

    /// A figure of the last `count` moments up to the one on screen, oldest first.
    #[must_use]
    pub fn series(&self, count: usize, figure: impl Fn(&ClusterSnapshot) -> Option<f64>) -> Vec<Option<f64>> {
        let Some(moment) = self.moment() else { return Vec::new() };
        self.history.until(moment.number, count).map(|moment| figure(&moment.cluster)).collect()
    }

    /// The command that prints what the cursor is on, without the name of the program.
    #[must_use]
    pub fn command(&self) -> String {
        match self.screen {
            Screen::Shards => self.shard().map_or_else(|| "shards".to_owned(), |shard| format!("shards {}", shard.id)),
            Screen::Security => "secure".to_owned(),
            Screen::Queries => format!("queries --top --sort {}", ORDERS[self.order_at].0),
            Screen::Overview if self.panel == Panel::Events => "events".to_owned(),
            Screen::Overview => {
                let items = self.attention();
                let item = items.get(self.attention_at.min(items.len().saturating_sub(1)));
                item.map_or("status", |item| item.command).to_owned()
            }
        }
    }
}

/// Splits a name into texts and numbers, so that node10 comes after node9.
fn natural(name: &str) -> Vec<(String, u64)> {
    let mut parts = vec![(String::new(), 0_u64)];
    let mut in_digits = false;
    for c in name.chars() {
        match (c.to_digit(10), parts.last_mut()) {
            (Some(digit), Some(last)) => {
                in_digits = true;
                last.1 = last.1.saturating_mul(10).saturating_add(u64::from(digit));
            }
            (None, Some(last)) if !in_digits => last.0.push(c),
            (None, _) => {
                in_digits = false;
                parts.push((c.to_string(), 0));
            }
            (Some(_), None) => {}
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_is_an_expression_or_its_inverse() {
        let shows = |text: &str, word: &str| Filter::parse(text).unwrap().shows(&[word]);
        assert!(shows("NODE[12]", "node2") && !shows("node[12]", "node3"));
        assert!(!shows("!node2", "node2") && shows("!node2", "node3"));
        assert!(shows("", "anything") && shows("!", "anything"));
        assert!(Filter::parse("(").unwrap_err().contains("unclosed"));
    }

    #[test]
    fn numbers_in_names_are_numbers() {
        let mut names = ["node10", "node9", "a", "node1-b", "node1"];
        names.sort_by_key(|name| natural(name));
        assert_eq!(names, ["a", "node1", "node1-b", "node9", "node10"]);
    }
}
