//! Measures queries over a collection of small documents on one node, beside BaseX and PostgreSQL when they are installed.
//!
//! All systems hold the same documents. A query runs again and again to warm up, then the median of a few runs counts. Ours
//! come over gRPC from another process; BaseX runs them in the process that asks. Results have to be equal.

use crate::machine::{self, Machine};
use crate::measured::{Measured, RUNS, WARM, size_of_files};
use crate::phoenixmldb::{CONTAINER, formed};
use crate::{basex, postgresql};
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_local::LocalNode;
use phoenixmldb_local::orders;
use serde::Serialize;
use std::fmt::Write as _;
use std::path::Path;
use tokio::time::Instant;

/// Each query: its name, in XQuery, and in SQL.
const QUERIES: [(&str, &str, &str); 12] = [
    ("count documents", "count(collection('orders'))", "select count(*) from orders"),
    (
        "count elements",
        "count(collection('orders')//line)",
        "select sum(cardinality(xpath('//line', doc))) from orders",
    ),
    (
        "equality lookup",
        "count(collection('orders')//order[customerId = 'C00026'])",
        "select count(*) from orders where xpath_exists('//order[customerId = \"C00026\"]', doc)",
    ),
    (
        "equality lookup, no match",
        "collection('orders')//order[customerId = 'nobody']",
        "select doc from orders where xpath_exists('//order[customerId = \"nobody\"]', doc)",
    ),
    (
        "range filter",
        "count(collection('orders')//order[total > 1000])",
        "select count(*) from orders where xpath_exists('//order[total > 1000]', doc)",
    ),
    (
        "top five by total",
        "subsequence(for $o in collection('orders')//order order by xs:decimal($o/total) descending, $o/@id return string($o/@id), 1, 5)",
        "select id from orders, xmltable('//order' passing doc columns id text path '@id', total numeric) order by total desc, id limit 5",
    ),
    (
        "group by country",
        "for $o in collection('orders')//order group by $c := string($o/shipTo/@country) order by $c return $c || ' ' || count($o)",
        "select c || ' ' || count(*) from orders, xmltable('//order' passing doc columns c text path 'shipTo/@country') group by c order by c",
    ),
    (
        "group by customer",
        "max(for $o in collection('orders')//order group by $c := string($o/customerId) return count($o))",
        "select max(count(*)) over () from orders, xmltable('//order' passing doc columns c text path 'customerId') group by c limit 1",
    ),
    (
        "distinct values",
        "count(distinct-values(collection('orders')//order/customerId))",
        "select count(distinct c) from orders, xmltable('//order' passing doc columns c text path 'customerId')",
    ),
    (
        "average",
        "round(avg(collection('orders')//order/total), 2)",
        "select trim_scale(round(avg(total), 2)) from orders, xmltable('//order' passing doc columns total numeric)",
    ),
    (
        "lookup inside a constructor",
        "let $c := 'C00026' return <r>{collection('orders')//order[customerId = $c]/total}</r> ! count(total)",
        "select count(*) from orders where xpath_exists('//order[customerId = \"C00026\"]', doc)",
    ),
    (
        "two aggregates",
        "count(collection('orders')//order[total > 1000]) || ' of ' || count(collection('orders'))",
        "select count(*) filter (where xpath_exists('//order[total > 1000]', doc)) || ' of ' || count(*) from orders",
    ),
];

/// A query that is also measured on a node whose container has an index for it: its place in [`QUERIES`], and the index.
const INDEXED: (usize, &str) = (4, "total");

/// Documents in one call, and calls at once, while the documents are stored.
const LOAD: (u32, usize) = (256, 4);

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    documents: u32,
    queries: Vec<&'static str>,
    phoenixmldb: Measured,
    /// The same with the declared index, and only its query.
    indexed: Measured,
    #[serde(skip_serializing_if = "Option::is_none")]
    basex: Option<Measured>,
    #[serde(skip_serializing_if = "Option::is_none")]
    postgresql: Option<Measured>,
}

/// Stores orders, and returns the milliseconds that it took.
pub(crate) async fn load(client: &Client, container: &str, documents: u32) -> Result<f64> {
    let begun = Instant::now();
    let batches = (0..documents).step_by(LOAD.0 as usize).map(|first| async move {
        let numbers = first..documents.min(first + LOAD.0);
        let new = |number| NewDocument {
            name: orders::name(number),
            content: orders::order(number).0.into(),
            metadata: None,
            label: None,
        };
        for result in client.put_documents(container, numbers.map(new).collect()).await? {
            result?;
        }
        Ok::<(), anyhow::Error>(())
    });
    futures::stream::iter(batches).buffer_unordered(LOAD.1).try_collect::<()>().await?;
    Ok(begun.elapsed().as_secs_f64() * 1e3)
}

/// The times of the first run of a query and of the median one, in milliseconds, and its result in one line.
async fn run(client: &Client, query: &str) -> Result<((f64, f64), String)> {
    let begun = Instant::now();
    client.query(query).await?;
    let first_ms = begun.elapsed().as_secs_f64() * 1e3;
    let warm = Instant::now() + WARM;
    while Instant::now() < warm {
        client.query(query).await?;
    }
    let (mut took, mut result) = (Vec::new(), String::new());
    for _ in 0..RUNS {
        let begun = Instant::now();
        let found = client.query(query).await?;
        took.push(begun.elapsed().as_secs_f64() * 1e3);
        result = found.items.iter().map(|item| item.text.as_str()).collect::<Vec<_>>().join(" ");
    }
    took.sort_unstable_by(f64::total_cmp);
    Ok(((first_ms, took[RUNS / 2]), result))
}

async fn ours(
    folder: &Path,
    documents: u32,
    indexes: Vec<String>,
    queries: &[(&str, &str, &str)],
    say: fn(&str),
) -> Result<Measured> {
    std::fs::create_dir(folder)?;
    let (mut cluster, client) = formed(folder, 1).await?;
    client.create_container(CONTAINER, ContainerOptions { indexes, ..ContainerOptions::default() }, false).await?;
    let mut measured = Measured { load_ms: load(&client, CONTAINER, documents).await?, ..Measured::default() };
    say(&format!("{documents} documents stored in {:.0} ms", measured.load_ms));
    for &(name, query, _) in queries {
        let ((first_ms, took_ms), result) = run(&client, query).await.with_context(|| name.to_owned())?;
        say(&format!("{name}: {took_ms:.2} ms, {first_ms:.2} ms the first time"));
        measured.first_ms.push(first_ms);
        measured.query_ms.push(took_ms);
        measured.results.push(result);
    }
    measured.memory_bytes = machine::memory_bytes(cluster.nodes.iter().filter_map(LocalNode::pid));
    cluster.nodes.iter_mut().try_for_each(LocalNode::stop)?;
    measured.disk_bytes = size_of_files(folder)?;
    Ok(measured)
}

/// `None`: BaseX is not installed.
fn in_basex(folder: &Path, documents: u32) -> Result<Option<Measured>> {
    if !basex::is_installed() {
        return Ok(None);
    }
    let files = folder.join("files");
    std::fs::create_dir(&files)?;
    for number in 0..documents {
        std::fs::write(files.join(orders::name(number)), orders::order(number).0)?;
    }
    basex::measure(folder, &files, &QUERIES.map(|(_, query, _)| query)).map(Some)
}

/// Stores so many orders, and measures all queries, also in the other `systems`.
pub(crate) async fn measure(folder: &Path, documents: u32, systems: &[String], say: fn(&str)) -> Result<Report> {
    let phoenixmldb = Box::pin(ours(&folder.join("own"), documents, Vec::new(), &QUERIES, say)).await?;
    let (place, index) = INDEXED;
    let (indexes, query) = (vec![index.to_owned()], &QUERIES[place..=place]);
    let indexed = Box::pin(ours(&folder.join("indexed"), documents, indexes, query, say)).await?;
    ensure!(indexed.results == phoenixmldb.results[place..=place], "the index {index} changes the result");
    let beside = |system: &str, packages: &str, measure: &dyn Fn() -> Result<Option<Measured>>| {
        if !systems.iter().any(|wanted| wanted == system) {
            return Ok(None);
        }
        let Some(measured) = measure()? else {
            say(&format!("{system} is not installed (Debian: {packages}); measured without it"));
            return Ok(None);
        };
        for ((name, ..), (own, other)) in QUERIES.iter().zip(phoenixmldb.results.iter().zip(&measured.results)) {
            ensure!(own == other, "{name}: the result of {system} differs: {own:.200} and {other:.200}");
        }
        Ok(Some(measured))
    };
    let basex = beside(basex::NAME, "basex, default-jdk-headless", &|| in_basex(folder, documents))?;
    let in_sql = || postgresql::measure(folder, documents, &QUERIES.map(|(.., sql)| sql));
    let postgresql = beside(postgresql::NAME, "postgresql", &in_sql)?;
    let queries = QUERIES.map(|(name, ..)| name).to_vec();
    Ok(Report { machine: machine::describe(folder)?, documents, queries, phoenixmldb, indexed, basex, postgresql })
}

impl Report {
    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    /// Our figure, and of each other system its figure and its ratio to ours.
    pub(crate) fn table(&self) -> String {
        let mut text = format!(
            "{}\n{} orders of about 1 KB on one node\n\n{:<46}{:>12}",
            self.machine, self.documents, "", "ours"
        );
        let others = [(basex::NAME, &self.basex), (postgresql::NAME, &self.postgresql)];
        let others: Vec<_> = others.iter().filter_map(|(name, measured)| Some((name, measured.as_ref()?))).collect();
        text.extend(others.iter().map(|(name, _)| format!("{name:>12}{:>9}", "ratio")));
        let mut row = |what: &str, figure: &dyn Fn(&Measured) -> f64| {
            let own = figure(&self.phoenixmldb);
            write!(text, "\n{what:<46}{own:>12.2}").expect("a string takes everything");
            let figures = others.iter().map(|(_, other)| figure(other)).take_while(|other| *other > 0.0);
            text.extend(figures.map(|other| format!("{other:>12.2}{:>9.2}", other / own)));
        };
        row("store all, ms", &|measured| measured.load_ms);
        row("on disk, MB", &|measured| measured.disk_bytes as f64 / 1e6);
        row("most memory, MB", &|measured| measured.memory_bytes as f64 / 1e6);
        for (place, name) in self.queries.iter().enumerate() {
            row(&format!("{name}, ms"), &|measured| measured.query_ms[place]);
        }
        for (place, name) in self.queries.iter().enumerate() {
            row(&format!("{name}, first run, ms"), &|measured| measured.first_ms[place]);
        }
        let ((place, index), Measured { query_ms, first_ms, .. }) = (INDEXED, &self.indexed);
        let name = self.queries[place];
        format!(
            "{text}\n\n{name} with the index {index}: {:.2} ms, {:.2} ms the first time\n",
            query_ms[0], first_ms[0]
        )
    }
}
