//! A backup schedule that keeps running through seeded disasters. Every backup that succeeds restores to what an export at
//! its timestamp gave.

#![allow(clippy::print_stdout)] // a failure shows the disasters that led to it

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::random::seed;
use phoenixmldb_cluster_tests::wall_clock::WallClock;
use phoenixmldb_cluster_tests::{cli, cli_command, drill_size, formed, ok, single_with, turn, until};
use phoenixmldb_local::{LocalCluster, sibling};
use rand::prelude::*;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const CONTAINERS: [(&str, &str); 2] = [("plain", ""), ("keyed", "/d/@key")];
const DATA_NODES: [&str; 2] = ["node1", "node2"];

#[derive(Clone, Copy, Debug)]
enum Disaster {
    LostDisk,
    LostLog,
    Rollback,
    ClockJump,
    DeletedContainer,
}

/// The exported files, by container and name.
type Export = BTreeMap<String, String>;

fn export(client: &Client, timestamp: &str) -> Export {
    let mut all = Export::new();
    for (container, _) in CONTAINERS {
        let folder = tempfile::tempdir().unwrap();
        ok(&cli(&client.nodes(), &["export", container, folder.path().to_str().unwrap(), "--at", timestamp])).clear();
        for file in fs::read_dir(folder.path()).unwrap().map(Result::unwrap) {
            if file.path().extension().is_some_and(|extension| extension == "xml") {
                all.insert(
                    format!("{container}/{}", file.file_name().display()),
                    fs::read_to_string(file.path()).unwrap(),
                );
            }
        }
    }
    all
}

struct Drill {
    random: StdRng,
    folder: PathBuf,
    cluster: LocalCluster,
    client: Client,
    /// The server that backups are restored into.
    spare: Client,
    clock: WallClock,
    /// The exports by timestamp, of the backups that a timestamp still selects.
    taken: BTreeMap<u64, Export>,
    incrementals: usize,
}

impl Drill {
    fn repository(&self) -> String {
        self.folder.join("repository").display().to_string()
    }

    async fn write(&mut self) {
        for _ in 0..30 {
            let (container, _) = CONTAINERS.choose(&mut self.random).unwrap();
            let name = format!("{}.xml", self.random.random_range(0..25));
            // All documents have the same size, so that totals reveal as little as possible.
            let text = format!("<d key='{}'/>", self.random.random_range(1_000..10_000));
            match self.random.random_ratio(1, 5) {
                true => drop(self.client.delete_document(container, &name, true).await.unwrap()),
                false => drop(self.client.put_document(container, &name, text).await.unwrap()),
            }
        }
    }

    async fn write_and_back_up(&mut self, flags: &[&str]) {
        self.write().await;
        let mut backup = cli_command(
            &self.client.nodes(),
            &["backup", "--repository", &self.repository(), "--keep", "1d", "--json"],
        );
        let report: Value =
            serde_json::from_str(&ok(&backup.args(flags).envs(self.clock.variables()).output().unwrap())).unwrap();
        assert_eq!(report["expired"], 0, "{report}");
        self.incrementals += usize::from(report["incremental"] == true);
        let timestamp = report["timestamp"].as_str().unwrap();
        let exported = export(&self.client, timestamp);
        assert!(!exported.is_empty());
        assert_eq!(self.restored(&[]).await, exported, "{report}");
        // A rollback can take timestamps back.
        let timestamp = timestamp.parse().unwrap();
        self.taken.retain(|earlier, _| *earlier < timestamp);
        self.taken.insert(timestamp, exported);
    }

    async fn restored(&self, flags: &[&str]) -> Export {
        for (container, _) in CONTAINERS {
            self.spare.delete_container(container, true).await.unwrap();
        }
        ok(&cli(&self.spare.nodes(), &[&["restore", "--from", &self.repository()], flags].concat())).clear();
        let mut all = Export::new();
        for (container, _) in CONTAINERS {
            let documents = crate::backup::documents(&self.spare, container, None).await;
            all.extend(documents.into_iter().map(|(name, (text, _))| (format!("{container}/{name}"), text)));
        }
        all
    }

    async fn until_serving(&self) {
        until("every shard serves, and every loss is repaired", || async {
            self.client.query("count(collection('plain'))").await.is_ok()
                && self
                    .client
                    .get_cluster()
                    .await
                    .is_ok_and(|seen| seen.quorum && seen.data_losses.iter().all(|loss| loss.repaired))
        })
        .await;
    }

    /// Calls `change` with each data directory while the cluster is stopped.
    async fn offline(&mut self, change: impl Fn(&Path)) {
        self.cluster.nodes.iter_mut().for_each(|node| node.kill().unwrap());
        self.cluster.nodes.iter().for_each(|node| change(&self.folder.join(&node.name)));
        self.cluster.nodes.iter_mut().for_each(|node| node.start().unwrap());
        self.until_serving().await;
    }

    /// After the loss of a disk, shards move between the nodes, and briefly have no leader.
    async fn until_balanced(&self) {
        until("the cluster is balanced", || async {
            cli(&self.client.nodes(), &["rebalance"]).status.success()
                && self.client.get_cluster().await.unwrap().moves.is_empty()
        })
        .await;
    }

    async fn lose_disk(&mut self, node: &str) {
        self.until_balanced().await;
        let shards = self.client.get_cluster().await.unwrap().shards;
        let lost: Vec<String> =
            shards.iter().filter(|shard| shard.replicas[0].node == node).map(|shard| shard.id.to_string()).collect();
        let lost = if lost.is_empty() { "clock".to_owned() } else { lost.join(",") };
        self.cluster.node(node).unwrap().kill().unwrap();
        fs::remove_dir_all(self.folder.join(node)).unwrap();
        let at = self.cluster.endpoints();
        until("the node is down", || async { ok(&cli(&at, &["status"])).contains(&format!("{node}: down")) }).await;
        self.cluster.node(node).unwrap().start().unwrap();
        ok(&cli(&at, &["rebuild-node", node, "--accept-data-loss", &lost])).clear();
    }

    async fn lose_log(&mut self, node: &str) {
        // What a node has when it stops is in its table files.
        self.cluster.node(node).unwrap().stop().unwrap();
        self.cluster.node(node).unwrap().start().unwrap();
        self.until_serving().await;
        self.until_balanced().await;
        self.write_and_back_up(&[]).await;
        self.cluster.node(node).unwrap().kill().unwrap();
        let data = self.folder.join(node);
        crate::log_loss::delete_logs(&data);
        ok(&Command::new(sibling("phoenixmldb-admin").unwrap()).arg("accept-log-loss").arg(data).output().unwrap())
            .clear();
        self.cluster.node(node).unwrap().start().unwrap();
    }

    async fn suffer(&mut self, disaster: Disaster) {
        let node = DATA_NODES.choose(&mut self.random).unwrap();
        println!("{disaster:?}, {node}");
        match disaster {
            Disaster::LostDisk => self.lose_disk(node).await,
            Disaster::LostLog => self.lose_log(node).await,
            Disaster::Rollback => {
                self.offline(|data| {
                    ok(&Command::new("cp").arg("-a").arg(data).arg(data.with_extension("image")).output().unwrap())
                        .clear()
                })
                .await;
                self.write_and_back_up(&[]).await;
                self.offline(|data| {
                    fs::remove_dir_all(data).and_then(|()| fs::rename(data.with_extension("image"), data)).unwrap()
                })
                .await;
            }
            Disaster::ClockJump => {
                self.clock.set_ahead(Duration::from_secs(86_400 * self.random.random_range(2..800)));
                // Retention always keeps the two newest chains.
                for _ in 0..2 {
                    self.write_and_back_up(&["--full"]).await;
                }
                self.clock.set_ahead(Duration::ZERO);
            }
            Disaster::DeletedContainer => {
                let (container, _) = CONTAINERS.choose(&mut self.random).unwrap();
                self.client.delete_container(container, false).await.unwrap();
                ok(&cli(&self.client.nodes(), &["backup", "--repository", &self.repository()])).clear();
                ok(&cli(&self.client.nodes(), &["container", "undelete", container])).clear();
            }
        }
        self.until_serving().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_backup_restores_to_the_export_at_its_timestamp() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let clock = WallClock::new(folder.path());
    let mut cluster = LocalCluster::split(folder.path(), 1, 2, &["--replicas", "1", "--shards", "4"]).unwrap();
    for node in &mut cluster.nodes {
        for (name, value) in clock.variables() {
            node.set_variable(name, value);
        }
    }
    let client = formed(&mut cluster).await;
    for (container, path) in CONTAINERS {
        let options = ContainerOptions { shard_key_path: path.to_owned(), ..ContainerOptions::default() };
        client.create_container(container, options, false).await.unwrap();
    }
    let (_spare, spare) = single_with(folder.path(), &["--shards", "1"]).await;
    let mut random = StdRng::seed_from_u64(seed());
    let kinds =
        [Disaster::LostDisk, Disaster::LostLog, Disaster::Rollback, Disaster::ClockJump, Disaster::DeletedContainer];
    let mut disasters = kinds.repeat(drill_size(1, 3));
    disasters.shuffle(&mut random);
    let mut drill = Drill {
        random,
        folder: folder.path().to_owned(),
        cluster,
        client,
        spare,
        clock,
        taken: BTreeMap::new(),
        incrementals: 0,
    };
    drill.write_and_back_up(&[]).await;
    for disaster in disasters {
        Box::pin(drill.suffer(disaster)).await;
        drill.write_and_back_up(&[]).await;
    }
    for (timestamp, exported) in &drill.taken {
        assert_eq!(drill.restored(&["--at", &timestamp.to_string()]).await, *exported, "at {timestamp}");
    }
    assert!(drill.incrementals > 0);
}
