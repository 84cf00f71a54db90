//! The sections on queries, beside BaseX, Saxon-HE and PostgreSQL.

use super::section::{Section, items, number, text};
use crate::chart::Chart;
use crate::comparison::{Case, geometric_mean, relative_times};
use crate::markdown::{figure, list, paragraph, whole};
use crate::measured::RUNS;
use crate::search::{BODY_WORDS, FOLDER_DOCUMENTS, SAMPLE_DOCUMENTS, VOCABULARY, is_full_text};
use anyhow::{Context, Result};
use serde_json::Value;

/// The latencies of the report's queries beside those of a peer. `run` is `first_ms` or `query_ms`.
fn latencies(report: &Value, peer: &str, run: &str) -> Result<Vec<Case>> {
    let case = |place: usize| {
        let time = |system: &str| number(report, &format!("/{system}/{run}/{place}"));
        Ok(Case::of_times(text(report, &format!("/queries/{place}"))?, time("phoenixmldb")?, time(peer)?))
    };
    (0..items(report, "/queries")?.len()).map(case).collect()
}

pub(super) fn large(report: &Value) -> Result<Section> {
    let report: crate::large::Report = serde_json::from_value(report.clone())?;
    Ok(Section { before: report.preface(), charts: report.charts()?, after: report.sizes().into_iter().collect() })
}

pub(super) fn applications(report: &Value) -> Result<Section> {
    let cases = latencies(report, "basex", "query_ms")?;
    let memory = |system: &str| number(report, &format!("/{system}/memory_bytes")).map(|bytes| whole(bytes / 1e6));
    let method = format!(
        "A billing system with product manuals stores {} documents in four containers on one node, without declared \
         indexes. BaseX has its default indexes. Latencies are medians of {RUNS} runs, each with another parameter value.",
        whole(number(report, "/documents")?)
    );
    let totals = format!(
        "{} Peak memory is {} MB in PhoenixmlDb and {} MB in BaseX.",
        relative_times("BaseX", &cases)?,
        memory("phoenixmldb")?,
        memory("basex")?
    );
    let chart = Chart { name: "applications", title: "Application queries (ms)", peer: "BaseX", cases };
    Ok(Section { before: vec![paragraph(&method)], charts: vec![chart], after: vec![paragraph(&totals)] })
}

pub(super) fn search(report: &Value) -> Result<Section> {
    let method = format!(
        "One node stores {} generated articles of {BODY_WORDS} words, drawn from a vocabulary of {} with a Zipf \
         distribution. Both systems have a full-text index; their rankings differ. A folder holds {FOLDER_DOCUMENTS} \
         articles, and the small container {}. Latencies are medians of {RUNS} different searches after a warm-up.",
        whole(number(report, "/documents")?),
        whole(f64::from(VOCABULARY)),
        whole(f64::from(SAMPLE_DOCUMENTS))
    );
    let cases = latencies(report, "basex", "query_ms")?;
    let means = |cases: &[&Case]| {
        let mean = |time: fn(&Case) -> f64| geometric_mean(&cases.iter().map(|case| time(case)).collect::<Vec<_>>());
        format!(
            "{} ms in PhoenixmlDb and {} ms in BaseX",
            figure(mean(|case| case.own)),
            figure(mean(|case| case.peer))
        )
    };
    let all: Vec<&Case> = cases.iter().collect();
    let searches: Vec<&Case> = cases.iter().filter(|case| is_full_text(&case.name)).collect();
    let totals = format!(
        "The geometric mean of the full-text queries is {}. With the folder queries, it is {}.",
        means(&searches),
        means(&all)
    );
    let chart = Chart { name: "search", title: "Full-text and folder queries (ms)", peer: "BaseX", cases };
    Ok(Section { before: vec![paragraph(&method)], charts: vec![chart], after: vec![paragraph(&totals)] })
}

pub(super) fn collection(report: &Value) -> Result<Section> {
    let method = format!(
        "Each system stores {} XML orders of about 1 KB: PhoenixmlDb on one node without a declared index, BaseX with its \
         default indexes, and PostgreSQL in an unindexed `xml` column. The queries run in the order shown, so a first run \
         can benefit from [caches](../concepts/query-execution.md#caching) that earlier queries filled. Repeated latency \
         is the median of {RUNS} runs after a warm-up (for PostgreSQL, the second run).",
        whole(number(report, "/documents")?)
    );
    let load = |system: &str| number(report, &format!("/{system}/load_ms")).map(|ms| figure(ms / 1e3));
    let findings = [
        format!("**Repeated runs:** {}", relative_times("PostgreSQL", &latencies(report, "postgresql", "query_ms")?)?),
        format!(
            "**Load time:** {} s in PhoenixmlDb, {} s in BaseX and {} s in PostgreSQL.",
            load("phoenixmldb")?,
            load("basex")?,
            load("postgresql")?
        ),
    ];
    let chart =
        |name, title, run| latencies(report, "basex", run).map(|cases| Chart { name, title, peer: "BaseX", cases });
    let charts = vec![
        chart("collection-first", "Collection queries, first run (ms)", "first_ms")?,
        chart("collection", "Repeated collection queries (ms)", "query_ms")?,
    ];
    Ok(Section { before: vec![paragraph(&method)], charts, after: vec![list(&findings)] })
}

/// A query that exceeded the time limit on the peer counts as taking that long.
fn xmark_times(report: &Value, peer: &str) -> Result<Vec<Case>> {
    let queries = |name: &str| {
        let engine = items(report, "/engines")?.iter().find(|engine| engine["name"] == name);
        items(engine.with_context(|| format!("{name} was not measured"))?, "/queries")
    };
    let case = |(own, other): (&Value, &Value)| {
        let name = text(own, "/query")?.to_uppercase();
        let own_ms = number(own, "/cpu_ms")?;
        Ok(match other["cpu_ms"].as_f64() {
            Some(peer_ms) => Case::of_times(name, own_ms, peer_ms),
            None => Case::of_times(name + " (peer timed out)", own_ms, number(report, "/cap_ms")?),
        })
    };
    queries("phoenixmldb")?.iter().zip(queries(peer)?).map(case).collect()
}

pub(super) fn xmark(report: &Value) -> Result<Section> {
    let method = format!(
        "XMark queries one auction document, here of {} MB. The document and the queries were written from the published \
         description, so the figures are not comparable with other XMark results. Each engine holds the document in \
         memory and runs without a server. Each query repeats for {} s and can reuse the caches of its first run. \
         See the [method](../../tests/bench/README.md#xquery-benchmarks).",
        figure(number(report, "/document_bytes")? / 1e6),
        number(report, "/budget_ms")? / 1e3
    );
    let cases = xmark_times(report, "saxon")?;
    Ok(Section {
        before: vec![paragraph(&method)],
        charts: vec![Chart {
            name: "xmark",
            title: "Repeated XMark queries (ms of CPU time)",
            peer: "Saxon-HE",
            cases,
        }],
        after: vec![paragraph(&relative_times("BaseX", &xmark_times(report, "basex")?)?)],
    })
}

pub(super) fn endpoints(report: &Value) -> Result<Section> {
    let mean_ms = |form: &str| number(report, &format!("/mean_us/{form}")).map(|us| figure(us / 1e3));
    Ok(Section::from(vec![paragraph(&format!(
        "One node renders a document as HTML in {} ms through a resource function, {} ms through a main module and {} ms \
         through `/v1/query`. Figures are means of {} sequential requests, and include the Python client.",
        mean_ms("function")?,
        mean_ms("module")?,
        mean_ms("query")?,
        whole(number(report, "/requests")?)
    ))]))
}
