//! Random trees, updates and indexes against a model that keeps every version as plain structs.
//!
//! Documents have several blocks, which updates split and join. Nodes are killed, and catch up by snapshots. After each round the cluster
//! gives the texts and the results of the model, now and at earlier timestamps.

use super::comparisons::Comparisons;
use crate::shared::{Servers, create};
use futures::StreamExt;
use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::answers::Query;
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{cli, drill_size, healthy, ok, random, turn, until};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;

const DOCUMENTS: u32 = 12;

/// Values and keys are below this. There are so many that a document lacks some.
const VALUES: u32 = 200;

/// The most entries that a log keeps.
const LOG_ENTRIES: u32 = 1_100;

/// Each with the name by which it is dropped.
const INDEXES: [(&str, &str); 3] = [("v", "v"), ("keys", "keys: @k"), ("numbers", "numbers: g/v as number")];

#[derive(Clone)]
enum Element {
    Group(u32, Vec<Element>),
    Value(u32),
    /// So many bytes of text, which fill blocks.
    Filler(usize),
}

type Model = BTreeMap<String, Element>;

impl Element {
    fn group(random: &mut SmallRng, depth: u32) -> Self {
        let children = (0..random.random_range(2..8)).map(|_| Self::any(random, depth)).collect();
        Self::Group(random.random_range(0..VALUES), children)
    }

    fn any(random: &mut SmallRng, depth: u32) -> Self {
        match random.random_range(0..5) {
            0 | 1 if depth > 0 => Self::group(random, depth - 1),
            2 => Self::Filler(random.random_range(1..9_000)),
            _ => Self::Value(random.random_range(0..VALUES)),
        }
    }

    fn text(&self) -> String {
        match self {
            Self::Group(key, children) if children.is_empty() => format!("<g k=\"{key}\"/>"),
            Self::Group(key, children) => {
                format!("<g k=\"{key}\">{}</g>", children.iter().map(Self::text).collect::<String>())
            }
            Self::Value(value) => format!("<v>{value}</v>"),
            Self::Filler(bytes) => format!("<t>{}</t>", "x".repeat(*bytes)),
        }
    }

    /// The key and the values of this group and of each one in it, in document order.
    fn groups(&self) -> Vec<(u32, Vec<u32>)> {
        let Self::Group(key, children) = self else { return Vec::new() };
        let values =
            children.iter().filter_map(|child| if let Self::Value(value) = child { Some(*value) } else { None });
        [(*key, values.collect())].into_iter().chain(children.iter().flat_map(Self::groups)).collect()
    }

    /// Changes something in this group, and returns the query that does the same. `path` leads to the group.
    fn update(&mut self, path: &str, random: &mut SmallRng) -> String {
        let Self::Group(key, children) = self else { unreachable!("paths lead to groups") };
        let at = random.random_range(0..=children.len());
        let (child, new) = (format!("{path}/*[{}]", at + 1), Self::any(random, 2));
        let (text, number) = (new.text(), random.random_range(0..VALUES));
        match (children.get_mut(at), random.random_range(0..6)) {
            (None, 0 | 1) => {
                *key = number;
                format!("replace value of node {path}/@k with {number}")
            }
            (None, _) => {
                children.push(new);
                format!("insert node {text} as last into {path}")
            }
            (Some(group @ Self::Group(..)), 0..3) => group.update(&child, random),
            (Some(Self::Value(value)), 0..3) => {
                *value = number;
                format!("replace value of node {child} with {number}")
            }
            (Some(old), 3) => {
                *old = new;
                format!("replace node {child} with {text}")
            }
            (Some(_), 4) => {
                children.remove(at);
                format!("delete node {child}")
            }
            (Some(_), _) => {
                children.insert(at, new);
                format!("insert node {text} before {child}")
            }
        }
    }
}

/// Queries that compare with `wanted`, with their results in the model. Each takes another way through a shard.
fn results(model: &Model, wanted: u32) -> Vec<(String, Vec<u32>)> {
    let groups: Vec<(u32, Vec<u32>)> = model.values().flat_map(Element::groups).collect();
    let keys = |is_wanted: &dyn Fn(u32, &[u32]) -> bool| -> Vec<u32> {
        groups.iter().filter(|(key, values)| is_wanted(*key, values)).map(|(key, _)| *key).collect()
    };
    let values = || groups.iter().flat_map(|(_, values)| values.iter().copied());
    let above = keys(&|_, values| values.iter().any(|value| *value > wanted));
    vec![
        (format!("collection('c')//g[v = {wanted}]/string(@k)"), keys(&|_, values| values.contains(&wanted))),
        (format!("collection('c')//g[@k = '{wanted}']/string(@k)"), keys(&|key, _| key == wanted)),
        (format!("count(collection('c')//g[v > {wanted}])"), vec![above.len() as u32]),
        ("count(collection('c')//v)".to_owned(), vec![values().count() as u32]),
        ("max(collection('c')//v)".to_owned(), values().max().into_iter().collect()),
        ("count(collection('c'))".to_owned(), vec![model.len() as u32]),
    ]
}

struct Run {
    client: Client,
    random: SmallRng,
    model: Model,
    /// The model at earlier timestamps.
    past: Vec<(u64, Model)>,
    comparisons: Comparisons,
}

impl Run {
    async fn write(&mut self, steps: u32) {
        let Self { client, random, model, past, .. } = self;
        for _ in 0..steps {
            let name = format!("{:02}.xml", random.random_range(0..DOCUMENTS));
            match (model.get_mut(&name), random.random_range(0..20)) {
                (None, _) | (_, 0) => {
                    let root = Element::Group(0, (0..6).map(|_| Element::group(random, 2)).collect());
                    client.put_document("c", &name, root.text()).await.unwrap();
                    model.insert(name, root);
                }
                (Some(_), 1) => {
                    client.execute(&format!("delete node doc('c/{name}')")).await.unwrap();
                    model.remove(&name);
                }
                (Some(root), _) => {
                    drop(client.execute(&root.update(&format!("doc('c/{name}')/g"), random)).await.unwrap())
                }
            }
            past.push((Query::new("count(collection('c'))").ask(client).await.timestamp(), model.clone()));
        }
    }

    /// Adds or drops an index, and does not wait until it is built.
    async fn change_an_index(&mut self) {
        let (name, definition) = INDEXES[self.random.random_range(0..INDEXES.len())];
        if !self.client.create_index("c", definition, true).await.unwrap().created {
            self.client.drop_index("c", name, false).await.unwrap();
        }
    }

    /// Compares the newest state twice, so that the second time finds what the first has learned, and some earlier ones.
    async fn compare(&mut self) {
        let Self { client, random, model, past, comparisons } = self;
        let earlier: Vec<_> = (0..3).map(|_| &past[random.random_range(0..past.len())]).collect();
        let states = [(None, &*model); 2].into_iter().chain(earlier.into_iter().map(|(at, model)| (Some(*at), model)));
        for (at_timestamp, model) in states {
            for (query, expected) in results(model, random.random_range(0..VALUES)) {
                let query = Query::new(query).at(at_timestamp);
                let expected = Ok(expected.iter().map(u32::to_string).collect());
                comparisons.with_model(&format!("at {at_timestamp:?}"), &query, &expected, &query.ask(client).await);
            }
            for name in (0..DOCUMENTS).map(|number| format!("{number:02}.xml")) {
                let found = match client
                    .get_document_with("c", &name, ReadOptions { at_timestamp, ..ReadOptions::default() })
                    .await
                {
                    Err(error) if error.code() == Some(Code::DocumentNotFound) => None,
                    found => Some(String::from_utf8(found.unwrap().content.to_vec()).unwrap()),
                };
                assert!(found == model.get(&name).map(Element::text), "{name} differs at {at_timestamp:?}");
            }
        }
        comparisons.assert_agreement();
    }

    /// Writes while a node is down, until the logs no longer have what it lacks. Then lets it catch up, and lead.
    async fn lead_from_a_snapshot(&mut self, servers: &mut Servers) {
        let absent = self.random.random_range(0..3);
        let at = servers.endpoints();
        let cluster = &mut servers.cluster;
        cluster.nodes[absent].stop().unwrap();
        self.write(10).await;
        let put = |number| self.client.put_document("other", "o.xml", format!("<o>{number}</o>"));
        futures::stream::iter(0..LOG_ENTRIES + 300)
            .for_each_concurrent(32, async |n| drop(put(n).await.unwrap()))
            .await;
        let of_shard = async |node: &str, metric| scrape(node, "/metrics").await.value(metric, &[("group", "shard-0")]);
        for node in at.iter().filter(|node| **node != at[absent]) {
            let is_short =
                || async { of_shard(node, "phoenixmldb_raft_log_entries").await <= Some(f64::from(LOG_ENTRIES)) };
            until("the log is short", is_short).await;
        }
        cluster.nodes[absent].start().unwrap();
        healthy(&self.client).await;
        let is_counted = async |metric| of_shard(&at[absent], metric).await >= Some(1.0);
        until("a snapshot is installed", || is_counted("phoenixmldb_snapshots_installed_total")).await;
        ok(&cli(&at, &["transfer-leadership", "--to", &cluster.nodes[absent].name, "--shard", "0"])).clear();
        until("the node leads", || is_counted("phoenixmldb_raft_leader")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cluster_has_what_the_model_has_at_every_timestamp() {
    let _turn = turn().await;
    let entries = LOG_ENTRIES.to_string();
    let mut servers = Servers::start(3, 1, &["--snapshot-threshold", "100", "--max-log-entries", &entries]).await;
    for container in ["c", "other"] {
        create(&servers.client, container, "", &[]).await;
    }
    let mut run = Run {
        client: servers.client.clone(),
        random: SmallRng::seed_from_u64(random::seed()),
        model: Model::new(),
        past: Vec::new(),
        comparisons: Comparisons::default(),
    };
    for round in 0..drill_size(3, 45) {
        run.write(15).await;
        match round % 3 {
            1 => servers.restart().await,
            2 => run.lead_from_a_snapshot(&mut servers).await,
            _ => {}
        }
        run.compare().await;
        run.change_an_index().await;
    }
    assert_eq!(ok(&cli(&servers.endpoints(), &["check", "--shards"])).matches("3 equal").count(), 1);
}
