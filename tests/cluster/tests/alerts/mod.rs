//! The alerts and the dashboard of `deploy/observability` use metrics that exist, and the alerts fire when they should.
//!
//! Alerts are evaluated over a single scrape, so these tests cover neither how long a condition has to hold nor the alerts
//! that compare values over a period. See `tests/packages/alerts` for tests over time.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; progress is printed
#![allow(unreachable_pub)] // a test program has no users

mod files;
mod promtool;

use phoenixmldb_client::admin_v1::LastBackup;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, cli, formed, healthy, ok, skipped, small_single, turn, until};
use phoenixmldb_local::LocalCluster;
use promtool::{Labels, Sample};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;

/// Labels that Prometheus adds to every metric, as `prometheus.yml` and `nodes.yml` say.
const TARGET_LABELS: [&str; 3] = ["cluster", "instance", "job"];

/// Alerts that compare values over a period.
const OVER_A_PERIOD: [&str; 3] = ["PhoenixmlDbDiskSlow", "PhoenixmlDbLeadersUnstable", "PhoenixmlDbOverloaded"];

/// Size of the disk that is filled up, in bytes. It is in memory.
const DISK_BYTES: u64 = 512 << 20;

/// What is left free on it, in bytes: between a full disk, at 32 MiB, and one that is not filling up, at a tenth.
const LEFT_BYTES: u64 = 40 << 20;

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// Checks the metrics and labels of an expression against the documentation, and returns the labels of its result.
/// Prometheus cannot do this: to it, a misspelled name is just a series without data.
fn check_names(expr: &str) -> BTreeSet<String> {
    let mut metrics = files::metrics();
    // Prometheus records this one itself, for every target.
    metrics.insert("up".to_owned(), ("gauge".to_owned(), BTreeSet::new()));
    let unquoted: String = expr.split('"').step_by(2).collect();
    let (mut rest, mut grouped, mut result) = (unquoted.as_str(), BTreeSet::new(), None);
    let mut selected = Vec::new();
    while let Some(word) = words(rest).next() {
        rest = rest.split_once(word).unwrap().1.trim_start();
        match word {
            "by" | "on" => {
                let (list, after) = rest.split_once(')').unwrap();
                grouped.extend(words(list).map(str::to_owned));
                result.get_or_insert_with(|| grouped.clone());
                rest = after;
            }
            "sum" | "min" | "max" | "count" if rest.starts_with('(') => result = result.or(Some(BTreeSet::new())),
            "sum" | "min" | "max" | "count" | "and" | "or" | "unless" => {}
            _ if rest.starts_with('(') || word.starts_with(|c: char| c.is_ascii_digit()) => {}
            name => {
                let histogram = ["_bucket", "_sum", "_count"].iter().find_map(|part| name.strip_suffix(part));
                let histogram = histogram.and_then(|name| metrics.get(name)).filter(|(kind, _)| kind == "histogram");
                let (kind, own) = histogram.or(metrics.get(name)).unwrap_or_else(|| panic!("{name} is not exported"));
                let added = TARGET_LABELS.into_iter().chain(name.ends_with("_bucket").then_some("le"));
                let labels: BTreeSet<String> = own.iter().cloned().chain(added.map(str::to_owned)).collect();
                if let Some((matchers, after)) = rest.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
                    assert!(words(matchers).all(|label| labels.contains(label)), "{expr}: {name} has {labels:?}");
                    rest = after;
                }
                let is_counter = histogram.is_some() || kind == "counter";
                assert_eq!(rest.starts_with('['), is_counter, "{expr}: counters, and only counters, take a range");
                result.get_or_insert_with(|| labels.clone());
                selected.push(labels);
            }
        }
    }
    assert!(selected.iter().all(|labels| grouped.is_subset(labels)), "{expr}: a metric lacks one of {grouped:?}");
    let mut result = result.unwrap();
    assert!(!expr.contains("histogram_quantile") || result.remove("le"), "{expr}: a quantile needs the label le");
    result
}

#[test]
fn alerts_and_dashboard_use_metrics_and_labels_that_exist() {
    let mut checked = 0;
    for query in files::dashboard() {
        check_names(&query);
        checked += 1;
    }
    for alert in files::alerts() {
        let labels = check_names(&alert.fields["expr"]);
        for text in [&alert.fields["summary"], &alert.fields["description"]] {
            for (_, rest) in text.match_indices("$labels.").map(|(at, found)| text.split_at(at + found.len())) {
                let label = rest.split([' ', '}']).next().unwrap();
                assert!(labels.contains(label), "{}: the result has no label {label:?}", alert.name);
            }
        }
        checked += 1;
    }
    assert!(checked > 40, "{checked} expressions");
}

#[test]
fn every_alert_gives_a_reason_and_a_command_that_exists() {
    for alert in files::alerts() {
        let Some(minutes) = alert.fields["for"].strip_suffix('m').and_then(|minutes| minutes.parse::<u32>().ok())
        else {
            panic!("{}: it has to wait for some minutes, or a start could fire it", alert.name);
        };
        assert!(minutes >= 1 && !alert.reason.is_empty(), "{}: the reason for its numbers is missing", alert.name);
        assert!(["warning", "critical"].contains(&alert.fields["severity"].as_str()), "{}", alert.name);
        assert!(!alert.fields["summary"].is_empty(), "{}", alert.name);
        let commands = alert.fields["description"].split('`').skip(1).step_by(2);
        let commands: Vec<&str> = commands.filter_map(|quoted| quoted.strip_prefix("phoenixmldb-cluster ")).collect();
        assert!(!commands.is_empty(), "{}: the description says what to type", alert.name);
        for command in commands {
            let (flags, words): (Vec<&str>, Vec<&str>) = command.split(' ').partition(|word| word.starts_with("--"));
            let help = ok(&cli(&[], &[&words[..], &["--help"]].concat()));
            let mut parts = flags.iter().flat_map(|flag| flag.split('='));
            assert!(parts.all(|part| help.contains(part)), "{}: {command}\n{help}", alert.name);
        }
    }
}

#[test]
fn promtool_accepts_the_files_and_fires_alerts_on_given_samples() {
    if promtool::is_skipped() {
        return;
    }
    promtool_accepts_the_files();
    one_of_several_clusters_that_is_down_is_one_alert();
    a_certificate_that_expires_soon_is_an_alert();
}

fn promtool_accepts_the_files() {
    let folder = files::path("deploy/observability");
    for (kind, file) in [("rules", "alerts.yml"), ("config", "prometheus.yml")] {
        drop(ok(&Command::new("promtool").args(["check", kind, file]).current_dir(&folder).output().unwrap()));
    }
    let queries = Vec::from_iter(files::dashboard().into_iter().map(|query| format!("({query})")));
    assert!(promtool::evaluate(&queries.join(" or "), &[]).is_empty());
}

/// What Prometheus would have of these nodes.
async fn samples(nodes: &[String]) -> Vec<Sample> {
    let mut samples = Vec::new();
    for node in nodes {
        for page in ["/metrics", "/cluster/metrics"] {
            let target = [("cluster", "default"), ("instance", node), ("job", page)];
            for (metric, labels, value) in scrape(node, page).await.samples {
                let target = target.iter().map(|(label, value)| ((*label).to_owned(), (*value).to_owned()));
                samples.push((metric, target.chain(labels).collect(), value));
            }
        }
    }
    samples
}

/// The alerts whose condition holds, with the labels of each case.
fn holding(samples: &[Sample]) -> BTreeMap<String, Vec<Labels>> {
    let alerts = files::alerts().into_iter().filter(|alert| !OVER_A_PERIOD.contains(&alert.name.as_str()));
    // A single expression needs only one run of promtool.
    let named = alerts.map(|it| format!(r#"label_replace({}, "alertname", "{}", "", "")"#, it.fields["expr"], it.name));
    let mut cases: BTreeMap<String, Vec<Labels>> = BTreeMap::new();
    for mut labels in promtool::evaluate(&Vec::from_iter(named).join(" or "), samples) {
        cases.entry(labels.remove("alertname").unwrap()).or_default().push(labels);
    }
    cases
}

fn sample(metric: &str, labels: &[(&str, &str)], value: f64) -> Sample {
    let labels = labels.iter().map(|(label, value)| ((*label).to_owned(), (*value).to_owned()));
    (metric.to_owned(), labels.collect(), value)
}

fn one_of_several_clusters_that_is_down_is_one_alert() {
    let up =
        |cluster, node, value| sample("up", &[("job", "phoenixmldb"), ("cluster", cluster), ("instance", node)], value);
    let info = sample("phoenixmldb_build_info", &[("cluster", "a")], 1.0);
    let down = [Labels::from([("cluster".to_owned(), "b".to_owned())])];
    let several = [info, up("a", "a1", 1.0), up("a", "a2", 0.0), up("b", "b1", 0.0)];
    assert_eq!(holding(&several)["PhoenixmlDbNoAnswer"], down);
    assert_eq!(holding(&[up("b", "b1", 0.0)])["PhoenixmlDbNoAnswer"], down);
}

fn a_certificate_that_expires_soon_is_an_alert() {
    let (now, day) = (f64::from(promtool::NOW_SECONDS), 86_400.0);
    for (end, fires) in [(0.0, false), (now + 21.0 * day, false), (now + 19.0 * day, true), (now - day, true)] {
        let page = [sample("phoenixmldb_certificate_end_timestamp_seconds", &[], end)];
        assert_eq!(holding(&page).contains_key("PhoenixmlDbCertificateExpiring"), fires, "{end}");
    }
}

/// Waits until exactly these alerts hold.
async fn until_holding(nodes: &[String], expected: &[&str]) -> BTreeMap<String, Vec<Labels>> {
    let last = Mutex::new(BTreeMap::new());
    until(&format!("{expected:?}"), || async {
        let now = holding(&samples(nodes).await);
        let mut last = last.lock().unwrap();
        if *last != now {
            println!("{now:?}");
        }
        *last = now;
        last.keys().eq(expected)
    })
    .await;
    last.into_inner().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alerts_hold_in_their_state_and_never_in_a_healthy_cluster() {
    if promtool::is_skipped() {
        return;
    }
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    let nodes = cluster.endpoints();
    until_holding(&nodes, &[]).await;

    let at_ms = client.get_cluster().await.unwrap().taken_ms - 30 * 3_600_000;
    client.record_backup(LastBackup { at_ms, documents: 1, bytes: 1 }).await.unwrap();
    let mut seen: BTreeSet<String> = until_holding(&nodes, &["PhoenixmlDbBackupOld"]).await.into_keys().collect();
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let backed_up = ok(&cli(&nodes, &["backup", "--to", folder.path().join("backup.tar").to_str().unwrap()]));
    assert!(backed_up.contains(" in 1 container backed up"), "{backed_up}");
    until_holding(&nodes, &[]).await;

    // No test can bring about these states on any machine. The real page gets the value that it would have.
    let page = samples(&nodes).await;
    for (metric, label, value, alert) in [
        ("phoenixmldb_node_clock_offset_seconds", ("node", "node2"), -5.0, "PhoenixmlDbClockOff"),
        ("phoenixmldb_node_corrupt", ("node", "node2"), 1.0, "PhoenixmlDbNodeCorrupt"),
        ("phoenixmldb_problems", ("kind", "scrub"), 1.0, "PhoenixmlDbNodeRepaired"),
        ("phoenixmldb_node_behind_seconds", ("node", "node2"), 41.0, "PhoenixmlDbCopiesBehind"),
        ("phoenixmldb_cluster_view_age_seconds", ("instance", nodes[1].as_str()), 41.0, "PhoenixmlDbNodeCutOff"),
        ("phoenixmldb_problems", ("kind", "timestamps"), 1.0, "PhoenixmlDbNeedsAttention"),
        ("phoenixmldb_shards", ("state", "inconsistent"), 1.0, "PhoenixmlDbShardsInconsistent"),
        ("phoenixmldb_txn_in_doubt", ("instance", nodes[1].as_str()), 1.0, "PhoenixmlDbTransactionsInDoubt"),
        ("phoenixmldb_pinned_snapshot_age_seconds", ("instance", nodes[1].as_str()), 2e3, "PhoenixmlDbSnapshotPinned"),
        ("phoenixmldb_memory_pressure", ("instance", nodes[1].as_str()), 1.0, "PhoenixmlDbMemoryPressure"),
    ] {
        let mut page = page.clone();
        let is_meant = |(known, labels, _): &&mut Sample| known == metric && labels[label.0] == label.1;
        page.iter_mut().filter(is_meant).for_each(|sample| sample.2 = value);
        let now = holding(&page);
        assert!(now.keys().eq([alert]), "{metric} {label:?} = {value}: {now:?}");
        seen.insert(alert.to_owned());
    }

    cluster.node("node3").unwrap().kill().unwrap();
    let now = until_holding(&nodes[..2], &["PhoenixmlDbNodeDown", "PhoenixmlDbShardsUnderReplicated"]).await;
    assert_eq!(now["PhoenixmlDbNodeDown"].iter().map(|labels| &labels["node"]).collect::<Vec<_>>(), ["node3"]);
    seen.extend(now.into_keys());

    cluster.node("node2").unwrap().kill().unwrap();
    until("the loss of the quorum is noticed", || async {
        let now = holding(&samples(&nodes[..1]).await);
        ["PhoenixmlDbNoControlLeader", "PhoenixmlDbShardsUnavailable"].iter().all(|alert| now.contains_key(*alert))
    })
    .await;
    seen.extend(["PhoenixmlDbNoControlLeader", "PhoenixmlDbShardsUnavailable"].map(str::to_owned));

    seen.extend(until_holding(&[], &["PhoenixmlDbNoAnswer"]).await.into_keys());

    cluster.start().unwrap();
    healthy(&client).await;
    until_holding(&nodes, &[]).await;

    // Other tests fill a disk and let a certificate expire.
    let elsewhere = OVER_A_PERIOD
        .iter()
        .chain(&["PhoenixmlDbDiskFilling", "PhoenixmlDbCertificateExpiring"])
        .chain(&["PhoenixmlDbStandbyBehind", "PhoenixmlDbStandbyStopped"])
        .map(|name| (*name).to_owned());
    let all: BTreeSet<String> = files::alerts().into_iter().map(|alert| alert.name).collect();
    assert_eq!(seen.into_iter().chain(elsewhere).collect::<BTreeSet<_>>(), all, "every alert is tested");
}

/// A small disk in memory, mounted on a folder until it is dropped.
struct SmallDisk<'a>(&'a Path);

impl<'a> SmallDisk<'a> {
    /// `None`: this process may not mount anything.
    fn mount(folder: &'a Path) -> Option<Self> {
        let size = format!("size={DISK_BYTES}");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &size, "phoenixmldb-test"]).arg(folder).output();
        mounted.is_ok_and(|output| output.status.success()).then_some(Self(folder))
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        drop(Command::new("umount").arg(self.0).output());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_fills_up_is_an_alert() {
    if promtool::is_skipped() {
        return;
    }
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(folder.path()) else { return skipped("mounting a small disk needs root") };
    let (mut node, _client) = small_single(disk.0).await;
    let nodes = [node.client.clone()];
    until_holding(&nodes, &[]).await;
    let free = || async { scrape(&nodes[0], "/cluster/metrics").await.sum("phoenixmldb_node_disk_free_bytes") as u64 };
    until("the node tells how much is free", || async { free().await > LEFT_BYTES }).await;
    let mut file = std::fs::File::create(folder.path().join("other files")).unwrap();
    let mut left = free().await - LEFT_BYTES;
    while left > 0 {
        let part = left.min(1 << 20);
        file.write_all(&vec![1; part as usize]).unwrap();
        left -= part;
    }
    let now = until_holding(&nodes, &["PhoenixmlDbDiskFilling"]).await;
    assert_eq!(now["PhoenixmlDbDiskFilling"].len(), 1);
    node.kill().unwrap();
}
