//! Measures queries as applications write them, with functions, modules, namespaces, joins and updates, on one node and
//! in BaseX if it is installed.
//!
//! Every run of a query gets another value of its parameter. Both systems get the same values, and must return the same
//! results. No index is declared; BaseX has its default indexes, and runs the queries in the process that times them.

use crate::applications_data::{CONTAINERS, Data};
use crate::basex;
use crate::comparison::geometric_mean;
use crate::machine::{self, Machine};
use crate::measured::{Measured, size_of_files};
use crate::parameterized::{Query, Workload, measures_basex, store};
use crate::phoenixmldb::formed;
use anyhow::{Context, Result, ensure};
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_local::{LocalNode, sibling};
use serde::Serialize;
use std::fmt::Write as _;
use std::path::Path;
use tokio::time::Instant;

const QUERIES: &str = include_str!("../applications/queries.txt");
const MODULE: &str = include_str!("../applications/billing.xqm");
const IMPORT: &str = "import module namespace billing = 'urn:bench:billing';";
const PROLOG: &str = "declare namespace a = 'urn:bench:account'; declare namespace i = 'urn:bench:invoice'; \
                      declare namespace m = 'urn:bench:manual'; declare variable $value as xs:string external;";

fn queries() -> Result<Vec<Query>> {
    let parse = |entry: &'static str| {
        let (heading, body) = entry.split_once('\n')?;
        let (name, kind) = heading.rsplit_once(": ")?;
        let import = if body.contains("billing:") { IMPORT } else { "" };
        Some(Query { name, kind, text: format!("{import} {PROLOG} {}", body.replace('\n', " ")) })
    };
    QUERIES.split("\n== ").skip(1).map(|entry| parse(entry).with_context(|| format!("parsing {entry}"))).collect()
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    pub(crate) machine: Machine,
    pub(crate) documents: u32,
    pub(crate) queries: Vec<&'static str>,
    pub(crate) phoenixmldb: Measured,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) basex: Option<Measured>,
}

fn file_name(number: u32) -> String {
    format!("{number:07}.xml")
}

async fn load(client: &Client, data: Data) -> Result<()> {
    for (container, _) in CONTAINERS {
        client.create_container(container, ContainerOptions::default(), false).await?;
        let new = |number| NewDocument {
            name: file_name(number),
            content: data.document(container, number).into(),
            metadata: None,
            label: None,
        };
        store(client, container, data.count(container), new).await?;
    }
    Ok(())
}

async fn ours(folder: &Path, module: &Path, data: Data, workload: &Workload<'_>) -> Result<Measured> {
    std::fs::create_dir(folder)?;
    let (mut cluster, client) = formed(folder, 1).await?;
    let mut put = std::process::Command::new(sibling("phoenixmldb-cluster")?);
    put.args(["module", "put"]).arg(module).env("PHOENIXMLDB_ENDPOINTS", cluster.endpoints().join(","));
    let stored = put.env("PHOENIXMLDB_CONTEXTS", folder.join("contexts")).output()?;
    ensure!(stored.status.success(), "storing the module: {}", String::from_utf8_lossy(&stored.stderr));
    let begun = Instant::now();
    load(&client, data).await?;
    let load_ms = begun.elapsed().as_secs_f64() * 1e3;
    let measured = workload.on_node(&client).await?;
    let memory_bytes = machine::memory_bytes(cluster.nodes.iter().filter_map(LocalNode::pid));
    cluster.nodes.iter_mut().try_for_each(LocalNode::stop)?;
    Ok(Measured { load_ms, memory_bytes, disk_bytes: size_of_files(folder)?, ..measured })
}

async fn in_basex(folder: &Path, module: &Path, data: Data, workload: &Workload<'_>) -> Result<Measured> {
    let files = folder.join("files");
    for (container, _) in CONTAINERS {
        std::fs::create_dir_all(files.join(container))?;
        for number in 0..data.count(container) {
            std::fs::write(files.join(container).join(file_name(number)), data.document(container, number))?;
        }
    }
    let install = format!("REPO INSTALL {}", module.display());
    workload.in_basex(folder, &files, &["SET UPDINDEX true", &install]).await
}

/// Stores about so many documents, and measures all queries, also in BaseX if it is among the `systems`.
pub(crate) async fn measure(folder: &Path, documents: u32, systems: &[String], say: fn(&str)) -> Result<Report> {
    let (data, queries) = (Data(documents), queries()?);
    let module = folder.join("billing.xqm");
    std::fs::write(&module, MODULE)?;
    let workload = Workload { queries: &queries, value: &|kind, run| data.value(kind, run), is_ordered: true, say };
    let phoenixmldb = Box::pin(ours(&folder.join("own"), &module, data, &workload)).await?;
    let basex = match measures_basex(systems, say) {
        true => Some(Box::pin(in_basex(folder, &module, data, &workload)).await?),
        false => None,
    };
    workload.compare(&phoenixmldb, basex.as_ref())?;
    let documents = CONTAINERS.iter().map(|(container, _)| data.count(container)).sum();
    let queries = queries.iter().map(|query| query.name).collect();
    Ok(Report { machine: machine::describe(folder)?, documents, queries, phoenixmldb, basex })
}

impl Report {
    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    /// Our figure, that of BaseX, and its ratio to ours.
    pub(crate) fn table(&self) -> String {
        let mut text =
            format!("{}\n{} documents on one node\n\n{:<50}{:>12}", self.machine, self.documents, "", "ours");
        text.extend(self.basex.iter().map(|_| format!("{:>12}{:>9}", basex::NAME, "ratio")));
        let mut row = |what: &str, figure: &dyn Fn(&Measured) -> f64| {
            let own = figure(&self.phoenixmldb);
            write!(text, "\n{what:<50}{own:>12.2}").expect("writing to a string cannot fail");
            text.extend(self.basex.iter().map(figure).map(|other| format!("{other:>12.2}{:>9.2}", other / own)));
        };
        row("store all, ms", &|measured| measured.load_ms);
        row("on disk, MB", &|measured| measured.disk_bytes as f64 / 1e6);
        row("most memory, MB", &|measured| measured.memory_bytes as f64 / 1e6);
        for (place, name) in self.queries.iter().enumerate() {
            row(&format!("{name}, ms"), &|measured| measured.query_ms[place]);
        }
        row("geometric mean, ms", &|measured| geometric_mean(&measured.query_ms));
        row("geometric mean of first runs, ms", &|measured| geometric_mean(&measured.first_ms));
        text + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_query_has_values_for_its_parameter() {
        let queries = queries().unwrap();
        assert_eq!(queries.len(), QUERIES.lines().filter(|line| line.starts_with("== ")).count());
        for query in queries {
            assert!(Data(1_000).value(query.kind, 0).is_some(), "{}", query.name);
        }
    }
}
