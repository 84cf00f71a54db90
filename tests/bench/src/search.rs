//! Measures full-text searches and folder queries over generated articles, on one node and in BaseX if it is installed.
//! Both systems have a full-text index.

use crate::applications::Report;
use crate::applications_data::{SYLLABLES, draw};
use crate::machine;
use crate::measured::{Measured, RUNS, size_of_files};
use crate::parameterized::{Query, Workload, measures_basex, store};
use crate::phoenixmldb::formed;
use anyhow::{Context, Result, ensure};
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_local::LocalNode;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// Distinct words, each of four syllables.
pub(crate) const VOCABULARY: u32 = 20_736;
pub(crate) const BODY_WORDS: u32 = 200;
pub(crate) const FOLDER_DOCUMENTS: u32 = 100;
/// Documents in the container `sample`, whose folders are the first ones of `articles`.
pub(crate) const SAMPLE_DOCUMENTS: u32 = 2_000;

const INDEXING_TIMEOUT: Duration = Duration::from_secs(600);

/// The name, the kind of parameter and the text of each query. Scores differ between the systems, so rankings return
/// only their length.
const QUERIES: [(&str, &str, &str); 8] = [
    ("rare word, titles", "rare", "collection('articles')/article[body contains text {$value}]/string(title)"),
    ("common word, count", "common", "count(collection('articles')/article[body contains text {$value}])"),
    ("two words, count", "pair", "count(collection('articles')/article[body contains text {$value} all words])"),
    ("phrase, titles", "pair", "collection('articles')/article[body contains text {$value}]/string(title)"),
    (
        "top ten for a word",
        "common",
        "count((for $article score $score in collection('articles')/article[body contains text {$value}] \
         order by $score descending return string($article/title))[position() <= 10][. != ''])",
    ),
    (
        "top ten for any of two words",
        "pair",
        "count((for $article score $score in collection('articles')/article[body contains text {$value} any word] \
         order by $score descending return string($article/title))[position() <= 10][. != ''])",
    ),
    ("folder of the large container", "folder", "collection('articles/' || $value)/article/string(title)"),
    ("folder of the small container", "folder", "collection('sample/' || $value)/article/string(title)"),
];

/// Whether the query with this name searches for words.
pub(crate) fn is_full_text(name: &str) -> bool {
    QUERIES.iter().any(|query| query.0 == name && query.2.contains("contains text"))
}

/// The word with this rank by frequency.
fn word(rank: u32) -> String {
    let base = SYLLABLES.len() as u32;
    (0..4).map(|place| SYLLABLES[(rank / base.pow(place) % base) as usize]).collect()
}

/// Words whose frequencies are inversely proportional to their ranks, as in natural language.
fn words(number: u32, places: std::ops::Range<u32>) -> String {
    const STEPS: u32 = 1 << 24;
    let rank = |place| f64::from(VOCABULARY).powf(f64::from(draw(number, place, STEPS)) / f64::from(STEPS)) as u32;
    places.map(|place| word(rank(place))).collect::<Vec<_>>().join(" ")
}

fn article(number: u32) -> String {
    let title = words(number, BODY_WORDS..BODY_WORDS + 5);
    let body = words(number, 0..BODY_WORDS);
    format!("<article id=\"{number}\"><title>{title}</title><body>{body}</body></article>")
}

fn folder_name(folder: u32) -> String {
    format!("{folder:05}/")
}

fn document_name(number: u32) -> String {
    format!("{}{number:07}.xml", folder_name(number / FOLDER_DOCUMENTS))
}

fn value(kind: &str, run: u32) -> Option<String> {
    // Warm-up runs never use the value of a measured run, so no cache holds its result.
    let measured = RUNS as u32 + 1;
    let among = |values: u32| if run < measured { run } else { measured + run % (values - measured) };
    Some(match kind {
        "rare" => word(8_000 + among(4_000)),
        "common" => word(300 + among(200)),
        "pair" => format!("{} {}", word(60 + among(60)), word(180 - among(60))),
        "folder" => folder_name(among(SAMPLE_DOCUMENTS / FOLDER_DOCUMENTS)),
        _ => return None,
    })
}

fn containers(documents: u32) -> [(&'static str, u32); 2] {
    [("articles", documents), ("sample", SAMPLE_DOCUMENTS)]
}

async fn ours(folder: &Path, documents: u32, workload: &Workload<'_>) -> Result<Measured> {
    std::fs::create_dir(folder)?;
    let (mut cluster, client) = formed(folder, 1).await?;
    let begun = Instant::now();
    for (container, count) in containers(documents) {
        let options = ContainerOptions { indexes: vec!["body as text".to_owned()], ..ContainerOptions::default() };
        client.create_container(container, options, false).await?;
        let new = |number| NewDocument {
            name: document_name(number),
            content: article(number).into(),
            metadata: None,
            label: None,
        };
        store(&client, container, count, new).await?;
    }
    // Like the load of BaseX, this one includes building the index.
    let pids: Vec<u32> = cluster.nodes.iter().filter_map(LocalNode::pid).collect();
    let is_idle = machine::wait_until_idle(INDEXING_TIMEOUT, || machine::cpu_us(&pids).map(Duration::from_micros))?;
    ensure!(is_idle, "the node is still busy {INDEXING_TIMEOUT:?} after the load");
    let load_ms = begun.elapsed().as_secs_f64() * 1e3;
    let measured = workload.on_node(&client).await?;
    let memory_bytes = machine::memory_bytes(cluster.nodes.iter().filter_map(LocalNode::pid));
    cluster.nodes.iter_mut().try_for_each(LocalNode::stop)?;
    Ok(Measured { load_ms, memory_bytes, disk_bytes: size_of_files(folder)?, ..measured })
}

async fn in_basex(folder: &Path, documents: u32, workload: &Workload<'_>) -> Result<Measured> {
    let files = folder.join("files");
    for (container, count) in containers(documents) {
        for number in 0..count {
            let file = files.join(container).join(document_name(number));
            std::fs::create_dir_all(file.parent().context("the file has no directory")?)?;
            std::fs::write(file, article(number))?;
        }
    }
    workload.in_basex(folder, &files, &["SET FTINDEX true"]).await
}

/// Stores so many articles, and measures all queries, also in BaseX if it is among the `systems`.
pub(crate) async fn measure(folder: &Path, documents: u32, systems: &[String], say: fn(&str)) -> Result<Report> {
    let query = |(name, kind, body): (&'static str, &'static str, &str)| Query {
        name,
        kind,
        text: format!("declare variable $value as xs:string external; {body}"),
    };
    let queries = QUERIES.map(query);
    let workload = Workload { queries: &queries, value: &value, is_ordered: false, say };
    let phoenixmldb = Box::pin(ours(&folder.join("own"), documents, &workload)).await?;
    let basex = match measures_basex(systems, say) {
        true => Some(Box::pin(in_basex(folder, documents, &workload)).await?),
        false => None,
    };
    workload.compare(&phoenixmldb, basex.as_ref())?;
    let queries = queries.iter().map(|query| query.name).collect();
    Ok(Report { machine: machine::describe(folder)?, documents, queries, phoenixmldb, basex })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_warm_up_run_has_the_value_of_a_measured_run() {
        for (name, kind, _) in QUERIES {
            let measured: Vec<String> = (0..=RUNS as u32).map(|run| value(kind, run).unwrap()).collect();
            assert!((RUNS as u32 + 1..10_000).all(|run| !measured.contains(&value(kind, run).unwrap())), "{name}");
        }
    }
}
