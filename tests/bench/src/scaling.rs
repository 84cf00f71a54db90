//! Measures horizontal scaling on one machine: every node gets the same CPU quota, and the cluster has three nodes or six.
//! It also measures how many grants the timestamp oracle can serve, which is the only work that does not spread.

use crate::load::{Operation, Sample, System, drive, run};
use crate::machine::{self, Machine, cpu_us};
use crate::phoenixmldb::{PhoenixmlDb, formed};
use crate::quota::Quota;
use crate::report::Compared;
use anyhow::{Context, Result};
use bytes::Bytes;
use phoenixmldb_raft::rpc::GrpcTransport;
use phoenixmldb_raft::transport::{Kind, Lane};
use phoenixmldb_raft::{Addresses, Peer, Transport};
use phoenixmldb_types::{ClusterMap, GroupId};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const NODES: [usize; 2] = [3, 6];

/// Each of three or six nodes leads the same number of these.
const SHARDS: usize = 18;

/// Enough to saturate a node.
const CLIENTS_PER_NODE: usize = 64;

/// Nodes that the load on the oracle stands for. Each has its own connection, and one request in flight.
const ORACLE_CALLERS: usize = 32;

#[derive(Clone, Debug, Serialize)]
struct Line {
    operation: Operation,
    nodes: usize,
    /// Compared with three nodes. Its server CPU time is that of the busiest node.
    #[serde(flatten)]
    compared: Compared,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    shards: usize,
    clients_per_node: usize,
    core_percent: u64,
    seconds: f64,
    scaling: Vec<Line>,
    oracle_callers: usize,
    /// Grants, and the CPU time of the oracle's leader for each.
    oracle: Sample,
}

fn cpu_of_each(pids: &[u32]) -> Result<Vec<u64>> {
    pids.iter().map(|pid| cpu_us(&[*pid])).collect()
}

async fn sample(system: &PhoenixmlDb, operation: Operation, length: Duration) -> Result<Sample> {
    let pids = system.pids();
    let before = cpu_of_each(&pids)?;
    let sample = run(system, operation, CLIENTS_PER_NODE * pids.len(), length).await?;
    let used: Vec<u64> = cpu_of_each(&pids)?.iter().zip(before).map(|(after, before)| after - before).collect();
    let busiest_share = used.iter().max().map_or(0.0, |most| *most as f64 / used.iter().sum::<u64>() as f64);
    Ok(Sample { server_cpu_us: sample.server_cpu_us * busiest_share, ..sample })
}

/// Asks the oracle's leader for timestamps as other nodes do, without a quota.
async fn oracle(folder: &Path, length: Duration) -> Result<Sample> {
    let (cluster, _client) = formed(folder, 3).await?;
    let map: ClusterMap = {
        let stored = std::fs::read(folder.join("node1/map.json")).context("reading the cluster map")?;
        serde_json::from_slice(&stored).context("parsing the cluster map")?
    };
    let connect =
        || GrpcTransport::new(map.cluster_id.to_string(), 0, Addresses::default(), tokio::runtime::Handle::current());
    let grant = |transport: Arc<GrpcTransport>, peer: Peer| async move {
        let count = Bytes::copy_from_slice(&16_u32.to_be_bytes());
        Ok(transport.call(&peer, Lane::Urgent, GroupId::ORACLE, Kind::Request, count).await.map(drop)?)
    };
    for node in &map.nodes {
        let peer = Peer { raft_id: node.raft_id.0, name: node.name.to_string(), address: node.peer_address.clone() };
        let leads: Result<()> = grant(connect(), peer.clone()).await;
        if leads.is_ok() {
            let pid = cluster.nodes.iter().find(|local| local.name == peer.name).and_then(|local| local.pid());
            let callers: Arc<[_]> = (0..ORACLE_CALLERS).map(|_| connect()).collect();
            let call = move |caller: usize| grant(callers[caller].clone(), peer.clone());
            return drive(pid.as_slice(), ORACLE_CALLERS, length, call).await;
        }
    }
    anyhow::bail!("no node grants timestamps")
}

pub(crate) async fn measure(folder: &Path, core_percent: u64, rounds: usize, length: Duration) -> Result<Report> {
    let mut samples: BTreeMap<(Operation, usize), Vec<Sample>> = BTreeMap::new();
    for _ in 0..rounds {
        for nodes in NODES {
            let folder = tempfile::tempdir_in(folder)?;
            let system = PhoenixmlDb::start_with(folder.path(), nodes, SHARDS).await?;
            let quotas =
                system.pids().into_iter().map(|pid| Quota::set(pid, core_percent)).collect::<Result<Vec<_>>>()?;
            for operation in [Operation::Put, Operation::Get] {
                samples.entry((operation, nodes)).or_default().push(sample(&system, operation, length).await?);
            }
            system.stop()?;
            drop(quotas);
        }
    }
    let mut scaling: Vec<Line> = Vec::new();
    for ((operation, nodes), rounds) in samples {
        let smaller = scaling.last().filter(|line| line.operation == operation).map(|line| &line.compared);
        scaling.push(Line { operation, nodes, compared: Compared::new(rounds, smaller) });
    }
    let oracle = oracle(tempfile::tempdir_in(folder)?.path(), length).await?;
    Ok(Report {
        machine: machine::describe(folder)?,
        shards: SHARDS,
        clients_per_node: CLIENTS_PER_NODE,
        core_percent,
        seconds: length.as_secs_f64(),
        scaling,
        oracle_callers: ORACLE_CALLERS,
        oracle,
    })
}

impl Report {
    pub(crate) fn table(&self) -> String {
        let line = |Line { operation, nodes, compared: Compared { median, ratio, .. } }: &Line| {
            let ratio = ratio.map(|ratio| format!("{ratio:.2}")).unwrap_or_default();
            format!("{operation}{nodes:>7}{:>10.0}{:>17.0}{ratio:>8}\n", median.per_second, median.server_cpu_us)
        };
        let Sample { per_second, server_cpu_us, .. } = self.oracle;
        format!(
            "{}\n{}% of a core for each node\n\n     nodes     per s  busiest node us   ratio\n{}\n\
             timestamp oracle: {per_second:.0} grants per s, {server_cpu_us:.1} us each\n",
            self.machine,
            self.core_percent,
            self.scaling.iter().map(line).collect::<String>(),
        )
    }
}
