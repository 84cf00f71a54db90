//! `drill run`: one drill, or all that can run here, until one has not passed.

use super::ALL;
use super::reach::{Reach, ready};
use super::reports::{KIND, Reports, keep};
use crate::cluster::snapshot;
use crate::commands::backup::interruption::unless_interrupted;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_drills::safety::trouble;
use phoenixmldb_drills::{DRILLS, Drill, DrillError, Program, Report, Setting, Verdict};
use std::time::Duration;

/// Why a drill does not begin. A cluster in trouble says more about it by itself.
fn refused(why: impl Into<String>, cluster: &ClusterSnapshot) -> CliError {
    let next = if trouble(cluster).is_some() { "phoenixmldb-cluster status" } else { "phoenixmldb-cluster drill ls" };
    CliError::new(Exit::Refused, why).next(next)
}

fn not_begun(error: DrillError, cluster: &ClusterSnapshot) -> CliError {
    match error {
        DrillError::Client(error) => error.into(),
        DrillError::Busy(why) => refused(why, cluster),
        other => CliError::new(Exit::Failed, other.to_string()),
    }
}

pub(super) async fn run(
    global: &Global,
    name: &str,
    reach: &Reach,
    reports: &Reports,
    limit: Duration,
) -> Result<Exit, CliError> {
    let (out, client) = (global.out()?, global.client()?);
    let cluster = snapshot(&client).await?;
    let servers = reach.servers(&cluster)?;
    let (mut drills, mut does) = (Vec::new(), String::new());
    let mut why = None;
    for row in DRILLS.iter().filter(|row| name == ALL && row.drill.is_part_of_all() || name == row.name) {
        match ready(row.drill, &cluster, &servers) {
            Ok(plan) => {
                drills.push(row.drill);
                does = plan.does;
            }
            Err(reason) => {
                if name == ALL {
                    out.note(&format!("skipping {}: {reason}", row.name));
                }
                why.get_or_insert(reason);
            }
        }
    }
    if drills.is_empty() {
        return Err(refused(why.unwrap_or_default(), &cluster));
    }
    if name == ALL {
        let names: Vec<&str> = drills.iter().map(|drill| drill.name()).collect();
        does = format!("runs these drills: {}", names.join(", "));
    }
    // Before anything happens, because a drill without a report is worth little.
    let folder = reports.folder()?;
    global.confirm("cluster", &cluster.cluster_id, &does)?;
    let path = std::env::current_exe().map_err(|error| CliError::io(&error))?;
    let program = Program { path, endpoints: global.nodes()? };
    for drill in drills {
        let (report, exit) = one(&out, &client, &program, drill, reach, limit).await?;
        let file = keep(&folder, &report)?;
        if out.json() {
            out.value(KIND, &report)?
        } else {
            out.text(&report.text())?
        }
        out.note(&format!("report: {}", file.display()));
        if exit != Exit::Ok {
            return Ok(exit);
        }
    }
    Ok(Exit::Ok)
}

/// Runs one drill on the cluster as it is now. Processes have other ids after another drill.
async fn one(
    out: &Out,
    client: &Client,
    program: &Program,
    drill: Drill,
    reach: &Reach,
    limit: Duration,
) -> Result<(Report, Exit), CliError> {
    let cluster = snapshot(client).await?;
    let servers = reach.servers(&cluster)?;
    let plan = ready(drill, &cluster, &servers).map_err(|why| refused(why, &cluster))?;
    let tell = |step: &str| out.note(&format!("{}: {step}", drill.name()));
    let setting = Setting { client, program, servers: &servers, limit, tell: &tell };
    let interrupted = async { drop(unless_interrupted(std::future::pending::<Result<(), CliError>>()).await) };
    let report = Box::pin(phoenixmldb_drills::run(&setting, &plan, &cluster, interrupted)).await;
    let report = report.map_err(|error| not_begun(error, &cluster))?;
    let exit = match report.verdict {
        Verdict::Passed => Exit::Ok,
        Verdict::Failed | Verdict::Aborted => Exit::Failed,
        Verdict::Unhealthy => Exit::Unhealthy,
        Verdict::Interrupted => Exit::Interrupted,
    };
    Ok((report, exit))
}
