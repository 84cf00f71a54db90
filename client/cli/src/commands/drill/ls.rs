//! `drill ls`: the drills, what each one breaks, and whether it can run here.

use super::reach::{Reach, ready};
use crate::cluster::snapshot;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::table::table;
use phoenixmldb_drills::DRILLS;
use serde_json::json;

pub(super) async fn run(global: &Global, reach: &Reach) -> Result<Exit, CliError> {
    let (out, client) = (global.out()?, global.client()?);
    let cluster = snapshot(&client).await?;
    let servers = reach.servers(&cluster)?;
    let found = DRILLS.iter().map(|row| (row, ready(row.drill, &cluster, &servers).err()));
    if out.json() {
        let value = |(row, why): (&phoenixmldb_drills::catalogue::Row, Option<String>)| json!({ "drill": row.name, "breaks": row.breaks, "runs": why.is_none(), "whyNot": why.unwrap_or_default() });
        out.value("DrillList", &found.map(value).collect::<Vec<_>>())?;
        return Ok(Exit::Ok);
    }
    let mut rows = vec![["DRILL", "RUNS", "FAULT", "WHY NOT"].map(str::to_owned).to_vec()];
    rows.extend(found.map(|(row, why)| {
        let runs = if why.is_none() { "yes" } else { "no" };
        vec![row.name.to_owned(), runs.to_owned(), row.breaks.to_owned(), why.unwrap_or_default()]
    }));
    out.text(&table(&rows))?;
    Ok(Exit::Ok)
}
