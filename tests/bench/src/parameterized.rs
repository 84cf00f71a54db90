//! Times queries that get another value of `$value` in every run, on a node and in BaseX.

use crate::basex;
use crate::machine;
use crate::measured::{Measured, RUNS, WARM, size_of_files};
use anyhow::{Context, Result, ensure};
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::{QueryOptions, TypedValue, Variable};
use std::io::{BufRead, BufReader, Write as _};
use std::path::Path;
use tokio::time::Instant;

/// Documents in one call while the data is stored.
const BATCH: u32 = 256;

pub(crate) struct Query {
    pub(crate) name: &'static str,
    /// Selects the values of its parameter.
    pub(crate) kind: &'static str,
    /// The whole query on one line, as the driver for BaseX reads it.
    pub(crate) text: String,
}

impl Query {
    fn is_updating(&self) -> bool {
        self.name.starts_with("update")
    }
}

pub(crate) struct Workload<'a> {
    pub(crate) queries: &'a [Query],
    /// The parameter for a kind of query and the number of a run. `None`: there is no such kind.
    pub(crate) value: &'a dyn Fn(&str, u32) -> Option<String>,
    /// Whether the queries define the order of their results. BaseX otherwise returns that of the file system.
    pub(crate) is_ordered: bool,
    pub(crate) say: fn(&str),
}

impl Workload<'_> {
    fn comparable(&self, result: &str) -> String {
        let mut words: Vec<&str> = result.split(' ').collect();
        if !self.is_ordered {
            words.sort_unstable();
        }
        words.join(" ")
    }

    /// Measures all queries. `run` evaluates one with a value, and returns the milliseconds and the result.
    async fn measure(&self, mut run: impl AsyncFnMut(&Query, &str) -> Result<(f64, String)>) -> Result<Measured> {
        let mut measured = Measured::default();
        for query in self.queries {
            let name = query.name;
            let value = |number: u32| (self.value)(query.kind, number).with_context(|| format!("{name}: unknown kind"));
            let (first_ms, first_result) = run(query, &value(0)?).await.context(name)?;
            let mut results = self.comparable(&first_result);
            // Both systems must apply the same updates, so these are not repeated for a fixed time.
            let warm = Instant::now() + WARM;
            for number in (RUNS as u32 + 1..).take_while(|_| !query.is_updating() && Instant::now() < warm) {
                run(query, &value(number)?).await.context(name)?;
            }
            let mut took = Vec::new();
            for number in 1..=RUNS as u32 {
                let (ms, result) = run(query, &value(number)?).await.context(name)?;
                took.push(ms);
                results = format!("{results} | {}", self.comparable(&result));
            }
            took.sort_unstable_by(f64::total_cmp);
            (self.say)(&format!("{name}: {:.2} ms, {first_ms:.2} ms the first time", took[RUNS / 2]));
            measured.first_ms.push(first_ms);
            measured.query_ms.push(took[RUNS / 2]);
            measured.results.push(results);
        }
        Ok(measured)
    }

    pub(crate) async fn on_node(&self, client: &Client) -> Result<Measured> {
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
        self.measure(run).await
    }

    /// Loads each subdirectory of `files` as a database after running the `commands`, and measures the queries.
    pub(crate) async fn in_basex(&self, folder: &Path, files: &Path, commands: &[&str]) -> Result<Measured> {
        let mut command = basex::driver(folder, "ApplicationPeer", include_str!("../peers/ApplicationPeer.java"))?;
        let mut peer = command.arg(files).args(commands).spawn()?;
        let mut requests = peer.stdin.take().context("its input")?;
        let mut lines = BufReader::new(peer.stdout.take().context("its output")?).lines();
        let load_ms = lines.next().context("BaseX has stored nothing")??.parse()?;
        let run = async |query: &Query, value: &str| {
            requests.write_all(format!("{value}\t{}\n", query.text).as_bytes())?;
            let line = lines.next().context("BaseX has not answered")??;
            let (ms, result) = line.split_once('\t').with_context(|| line.clone())?;
            Ok((ms.parse()?, result.to_owned()))
        };
        let measured = self.measure(run).await?;
        let memory_bytes = machine::memory_bytes([peer.id()].into_iter());
        drop(requests);
        ensure!(peer.wait()?.success(), "BaseX has failed");
        Ok(Measured { load_ms, memory_bytes, disk_bytes: size_of_files(&basex::home(folder))?, ..measured })
    }

    /// Fails unless BaseX, if it was measured, has returned the same results.
    pub(crate) fn compare(&self, own: &Measured, basex: Option<&Measured>) -> Result<()> {
        let others = basex.iter().flat_map(|measured| &measured.results);
        for ((query, own), other) in self.queries.iter().zip(&own.results).zip(others) {
            ensure!(own == other, "{}: the result of BaseX differs: {own:.200} and {other:.200}", query.name);
        }
        Ok(())
    }
}

/// Stores the documents with the numbers below `count`.
pub(crate) async fn store(
    client: &Client,
    container: &str,
    count: u32,
    document: impl Fn(u32) -> NewDocument,
) -> Result<()> {
    for first in (0..count).step_by(BATCH as usize) {
        let batch = (first..count.min(first + BATCH)).map(&document).collect();
        for result in client.put_documents(container, batch).await? {
            result?;
        }
    }
    Ok(())
}

/// Whether BaseX is among the `systems` and installed.
pub(crate) fn measures_basex(systems: &[String], say: fn(&str)) -> bool {
    let wanted = systems.iter().any(|system| system == basex::NAME);
    if wanted && !basex::is_installed() {
        say("basex is not installed (Debian: basex, default-jdk-headless); measured without it");
        return false;
    }
    wanted
}
