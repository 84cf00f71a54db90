//! Finds the servers that a drill may stop: those on the given folders, or those of a demo.

use crate::commands::demo;
use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_drills::safety::{obstacle, trouble};
use phoenixmldb_drills::server::find;
use phoenixmldb_drills::{Drill, Plan, Servers, plan};
use std::path::PathBuf;

#[derive(clap::Args)]
pub(super) struct Reach {
    /// Data directories of local nodes that drills may stop, or their parent directory [default: the demo's nodes]
    #[arg(long, value_name = "DIR", num_args = 1..)]
    data: Vec<PathBuf>,
}

impl Reach {
    /// The servers, by the names of their nodes. Error: a folder was given that is not one of this cluster.
    pub(super) fn servers(&self, cluster: &ClusterSnapshot) -> Result<Servers, CliError> {
        // A demo may be of another cluster, which is no error.
        let is_given = !self.data.is_empty();
        let folders = if is_given { self.data.clone() } else { demo::folders() };
        let mut servers = Servers::new();
        for found in find(&folders, cluster) {
            match found {
                Ok(server) => drop(servers.insert(server.node.clone(), server)),
                Err(error) if is_given => {
                    let next = "pass the data directories of running nodes of this cluster: --data DIR";
                    return Err(CliError::new(Exit::Refused, error.to_string()).next(next));
                }
                Err(_) => {}
            }
        }
        Ok(servers)
    }
}

/// What the drill will do. Error: why it cannot run here, or not now.
pub(super) fn ready(drill: Drill, cluster: &ClusterSnapshot, servers: &Servers) -> Result<Plan, String> {
    let plan = plan(drill, cluster, &servers.keys().cloned().collect())?;
    match trouble(cluster).or_else(|| obstacle(cluster)) {
        Some(why) => Err(why),
        None => Ok(plan),
    }
}
