//! Measures one large document on one node: a put and a get as streams, a query, the memory that they take, and the update of one value.

use crate::basex;
use crate::machine::{self, Machine};
use crate::measured::Measured;
use crate::phoenixmldb::{CONTAINER, formed};
use anyhow::{Result, ensure};
use phoenixmldb_client::documents::{PutOptions, ReadOptions};
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_local::LocalNode;
use phoenixmldb_local::orders;
use serde::Serialize;
use std::hash::{DefaultHasher, Hasher};
use std::io::{BufWriter, Write};
use std::path::Path;
use tokio::time::Instant;

/// Updates of which the median counts.
const UPDATES: usize = 5;

/// The path of the value that they replace.
const VALUE: &str = "/orders/order[last() idiv 2]/total";

/// The largest document that is updated, in megabytes: an update has all of it in memory.
const UPDATED_MEGABYTES_MAX: u32 = 200;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    text_bytes: usize,
    put_ms: f64,
    get_ms: f64,
    /// The most memory that the server has used until the end of the get, in bytes.
    memory_bytes: u64,
    /// The first and the second run of a query that needs two elements of each order.
    query_ms: [f64; 2],
    /// The most memory that the server has used until their end, in bytes.
    query_memory_bytes: u64,
    update_ms: Option<f64>,
    /// Its only query is the update.
    #[serde(skip_serializing_if = "Option::is_none")]
    basex: Option<Measured>,
}

/// Writes orders into one document. Returns its length and the hash of its text.
fn write_document(file: &Path, megabytes: u32) -> Result<(usize, u64)> {
    let (mut file, mut hash, mut bytes) = (BufWriter::new(std::fs::File::create(file)?), DefaultHasher::new(), 0);
    let mut write = |text: &str| {
        hash.write(text.as_bytes());
        bytes += text.len();
        file.write_all(text.as_bytes()).map(|()| bytes)
    };
    write("<orders>")?;
    for number in 0.. {
        if write(orders::order(number).0.trim_end())? >= megabytes as usize * 1_000_000 {
            break;
        }
    }
    let bytes = write("</orders>")?;
    file.flush()?;
    Ok((bytes, hash.finish()))
}

pub(crate) async fn measure(folder: &Path, megabytes: u32, systems: &[String], say: fn(&str)) -> Result<Report> {
    let file = folder.join("large.xml");
    let (text_bytes, written) = write_document(&file, megabytes)?;
    let (cluster, client) = formed(folder, 1).await?;
    client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
    let ms_since = |begun: Instant| begun.elapsed().as_secs_f64() * 1e3;

    let (begun, open) = (Instant::now(), || std::fs::File::open(&file).map(tokio::fs::File::from_std));
    client.put_document_from(CONTAINER, "large.xml", open, PutOptions::default()).await?;
    let put_ms = ms_since(begun);

    let (begun, mut read) = (Instant::now(), DefaultHasher::new());
    let mut document = client.read_document(CONTAINER, "large.xml", ReadOptions::default()).await?;
    while let Some(piece) = document.next().await? {
        read.write(&piece);
    }
    let get_ms = ms_since(begun);
    ensure!(read.finish() == written, "the text that came back differs");
    let memory_bytes = machine::memory_bytes(cluster.nodes.iter().filter_map(LocalNode::pid));

    let mut query_ms = [0.0; 2];
    for took in &mut query_ms {
        let begun = Instant::now();
        client.query(&format!("count(doc('{CONTAINER}/large.xml')/orders/order[total > 1000])")).await?;
        *took = ms_since(begun);
    }
    let query_memory_bytes = machine::memory_bytes(cluster.nodes.iter().filter_map(LocalNode::pid));

    let mut took = Vec::new();
    for total in (0..UPDATES).filter(|_| megabytes <= UPDATED_MEGABYTES_MAX) {
        let begun = Instant::now();
        let update = &format!("replace value of node doc('{CONTAINER}/large.xml'){VALUE} with {total}");
        client.transaction(|txn| async move { txn.execute(update).await }).await?;
        took.push(ms_since(begun));
    }
    took.sort_unstable_by(f64::total_cmp);
    let update_ms = took.get(UPDATES / 2).copied();
    drop(cluster);
    let is_wanted = update_ms.is_some() && systems.iter().any(|system| system == basex::NAME);
    let is_compared = is_wanted && basex::is_installed();
    if is_wanted && !is_compared {
        say("basex is not installed (Debian: basex, default-jdk-headless); measured without it");
    }
    // Another value each time, as above.
    let update = format!("replace value of node collection('orders'){VALUE} with random:integer()");
    let basex = is_compared.then(|| basex::measure(folder, &file, &[&update])).transpose()?;
    Ok(Report {
        machine: machine::describe(folder)?,
        text_bytes,
        put_ms,
        get_ms,
        memory_bytes,
        query_ms,
        query_memory_bytes,
        update_ms,
        basex,
    })
}

impl Report {
    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(crate) fn table(&self) -> String {
        let Self { machine, text_bytes, put_ms, get_ms, memory_bytes, query_ms, query_memory_bytes, update_ms, basex } =
            self;
        let update = update_ms.map_or(String::new(), |ms| format!("one value replaced, ms {ms:>10.0}\n"));
        let beside = basex.as_ref().map_or(String::new(), |Measured { load_ms, query_ms, .. }| {
            format!("\nbasex\nput, ms {load_ms:>25.0}\none value replaced, ms {:>10.1}\n", query_ms[0])
        });
        format!(
            "{machine}\none document of {text_bytes} bytes on one node\n\nput, ms {put_ms:>25.0}\nget, ms {get_ms:>25.0}\n\
             most memory, MB {:>17}\nfirst query, ms {:>17.0}\nsecond query, ms {:>16.0}\nmost memory with them, MB {:>7}\n\
             {update}{beside}",
            memory_bytes / 1_000_000,
            query_ms[0],
            query_ms[1],
            query_memory_bytes / 1_000_000
        )
    }
}
