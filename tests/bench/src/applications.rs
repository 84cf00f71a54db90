//! Measures queries as applications write them, with functions, modules, namespaces, joins and updates, on one node and
//! in BaseX if it is installed.
//!
//! Every run of a query gets another value of its parameter. Both systems get the same values, and must return the same
//! results. No index is declared; BaseX has its default indexes, and runs the queries in the process that times them.

use crate::applications_data::{CONTAINERS, Data};
use crate::basex;
use crate::machine::{self, Machine};
use crate::measured::{Measured, RUNS, WARM, size_of_files};
use crate::phoenixmldb::formed;
use anyhow::{Context, Result, ensure};
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::{ContainerOptions, QueryOptions, TypedValue, Variable};
use phoenixmldb_local::{LocalNode, sibling};
use serde::Serialize;
use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write as _};
use std::path::Path;
use tokio::time::Instant;

const QUERIES: &str = include_str!("../applications/queries.txt");
const MODULE: &str = include_str!("../applications/billing.xqm");
const IMPORT: &str = "import module namespace billing = 'urn:bench:billing';";
const PROLOG: &str = "declare namespace a = 'urn:bench:account'; declare namespace i = 'urn:bench:invoice'; \
                      declare namespace m = 'urn:bench:manual'; declare variable $value as xs:string external;";

/// Documents in one call while the data is stored.
const BATCH: u32 = 256;

struct Query {
    name: &'static str,
    /// Selects the values of its parameter.
    kind: &'static str,
    /// The whole query on one line, as the driver for BaseX reads it.
    text: String,
}

impl Query {
    fn is_updating(&self) -> bool {
        self.name.starts_with("update")
    }
}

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
    machine: Machine,
    documents: u32,
    queries: Vec<&'static str>,
    phoenixmldb: Measured,
    #[serde(skip_serializing_if = "Option::is_none")]
    basex: Option<Measured>,
}

/// Measures all queries. `run` evaluates one with a value, and returns the milliseconds and the result.
async fn measure_queries(
    data: Data,
    queries: &[Query],
    say: fn(&str),
    mut run: impl AsyncFnMut(&Query, &str) -> Result<(f64, String)>,
) -> Result<Measured> {
    let mut measured = Measured::default();
    for query in queries {
        let name = query.name;
        let value = |number: u32| data.value(query.kind, number).with_context(|| format!("{name}: unknown kind"));
        let (first_ms, mut results) = run(query, &value(0)?).await.context(name)?;
        // Both systems must apply the same updates, so these are not repeated for a fixed time.
        let warm = Instant::now() + WARM;
        for number in (RUNS as u32 + 1..).take_while(|_| !query.is_updating() && Instant::now() < warm) {
            run(query, &value(number)?).await.context(name)?;
        }
        let mut took = Vec::new();
        for number in 1..=RUNS as u32 {
            let (ms, result) = run(query, &value(number)?).await.context(name)?;
            took.push(ms);
            results = format!("{results} | {result}");
        }
        took.sort_unstable_by(f64::total_cmp);
        say(&format!("{name}: {:.2} ms, {first_ms:.2} ms the first time", took[RUNS / 2]));
        measured.first_ms.push(first_ms);
        measured.query_ms.push(took[RUNS / 2]);
        measured.results.push(results);
    }
    Ok(measured)
}

fn file_name(number: u32) -> String {
    format!("{number:07}.xml")
}

async fn load(client: &Client, data: Data) -> Result<()> {
    for (container, _) in CONTAINERS {
        client.create_container(container, ContainerOptions::default(), false).await?;
        let count = data.count(container);
        let new = |number| NewDocument {
            name: file_name(number),
            content: data.document(container, number).into(),
            metadata: None,
        };
        for first in (0..count).step_by(BATCH as usize) {
            let batch = (first..count.min(first + BATCH)).map(new).collect();
            for result in client.put_documents(container, batch).await? {
                result?;
            }
        }
    }
    Ok(())
}

async fn ours(folder: &Path, module: &Path, data: Data, queries: &[Query], say: fn(&str)) -> Result<Measured> {
    std::fs::create_dir(folder)?;
    let (mut cluster, client) = formed(folder, 1).await?;
    let mut put = std::process::Command::new(sibling("phoenixmldb-cluster")?);
    put.args(["module", "put"]).arg(module).env("PHOENIXMLDB_ENDPOINTS", cluster.endpoints().join(","));
    let stored = put.env("PHOENIXMLDB_CONTEXTS", folder.join("contexts")).output()?;
    ensure!(stored.status.success(), "storing the module: {}", String::from_utf8_lossy(&stored.stderr));
    let begun = Instant::now();
    load(&client, data).await?;
    let load_ms = begun.elapsed().as_secs_f64() * 1e3;
    let run = async |query: &Query, value: &str| {
        let values = vec![TypedValue { r#type: "xs:string".to_owned(), value: value.to_owned() }];
        let variables = vec![Variable { name: "value".to_owned(), values }];
        let begun = Instant::now();
        let found = match query.is_updating() {
            true => client.execute_with(&query.text, variables, QueryOptions::default()).await?,
            false => client.query_with(&query.text, variables, QueryOptions::default()).await?,
        };
        let ms = begun.elapsed().as_secs_f64() * 1e3;
        Ok((ms, found.items.iter().map(|item| item.text.as_str()).collect::<Vec<_>>().join(" ")))
    };
    let measured = measure_queries(data, queries, say, run).await?;
    let memory_bytes = machine::memory_bytes(cluster.nodes.iter().filter_map(LocalNode::pid));
    cluster.nodes.iter_mut().try_for_each(LocalNode::stop)?;
    Ok(Measured { load_ms, memory_bytes, disk_bytes: size_of_files(folder)?, ..measured })
}

async fn in_basex(folder: &Path, module: &Path, data: Data, queries: &[Query], say: fn(&str)) -> Result<Measured> {
    let files = folder.join("files");
    for (container, _) in CONTAINERS {
        std::fs::create_dir_all(files.join(container))?;
        for number in 0..data.count(container) {
            std::fs::write(files.join(container).join(file_name(number)), data.document(container, number))?;
        }
    }
    let mut command = basex::driver(folder, "ApplicationPeer", include_str!("../peers/ApplicationPeer.java"))?;
    let mut peer = command.arg(files).arg(module).spawn()?;
    let mut requests = peer.stdin.take().context("its input")?;
    let mut lines = BufReader::new(peer.stdout.take().context("its output")?).lines();
    let load_ms = lines.next().context("BaseX has stored nothing")??.parse()?;
    let run = async |query: &Query, value: &str| {
        requests.write_all(format!("{value}\t{}\n", query.text).as_bytes())?;
        let line = lines.next().context("BaseX has not answered")??;
        let (ms, result) = line.split_once('\t').with_context(|| line.clone())?;
        Ok((ms.parse()?, result.to_owned()))
    };
    let measured = measure_queries(data, queries, say, run).await?;
    let memory_bytes = machine::memory_bytes([peer.id()].into_iter());
    drop(requests);
    ensure!(peer.wait()?.success(), "BaseX has failed");
    Ok(Measured { load_ms, memory_bytes, disk_bytes: size_of_files(&basex::home(folder))?, ..measured })
}

/// Stores about so many documents, and measures all queries, also in BaseX if it is among the `systems`.
pub(crate) async fn measure(folder: &Path, documents: u32, systems: &[String], say: fn(&str)) -> Result<Report> {
    let (data, queries) = (Data(documents), queries()?);
    let module = folder.join("billing.xqm");
    std::fs::write(&module, MODULE)?;
    let phoenixmldb = Box::pin(ours(&folder.join("own"), &module, data, &queries, say)).await?;
    let basex = match systems.iter().any(|system| system == basex::NAME) {
        true if basex::is_installed() => Some(Box::pin(in_basex(folder, &module, data, &queries, say)).await?),
        true => {
            say("basex is not installed (Debian: basex, default-jdk-headless); measured without it");
            None
        }
        false => None,
    };
    let others = basex.iter().flat_map(|measured| &measured.results);
    for ((query, own), other) in queries.iter().zip(&phoenixmldb.results).zip(others) {
        ensure!(own == other, "{}: the result of BaseX differs: {own:.200} and {other:.200}", query.name);
    }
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
        let geometric_mean = |times: &[f64]| (times.iter().map(|ms| ms.ln()).sum::<f64>() / times.len() as f64).exp();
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
