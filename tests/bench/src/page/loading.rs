//! The sections on loading documents, and on what indexes and validation add to it.

use super::section::{Section, items, number, text};
use crate::markdown::{figure, paragraph, table, whole};
use anyhow::Result;
use serde_json::Value;

pub(super) fn bulk(report: &Value) -> Result<Section> {
    let (documents, rounds) = (number(report, "/documents")?, number(report, "/rounds")?);
    let row = |line: &Value| {
        let seconds = number(line, "/seconds")?;
        Ok(vec![format!("`{}`", text(line, "/command")?), figure(seconds), whole(documents / seconds)])
    };
    let rows = items(report, "/commands")?.iter().map(row).collect::<Result<Vec<_>>>()?;
    Ok(Section::from(vec![
        paragraph(&format!(
            "The command-line client moves {} XML orders of about 1 KB into and out of one node. Import and export use \
             one file per document. Figures are medians of {rounds} rounds.",
            whole(documents)
        )),
        table(&["Command", "Time (s)", "Documents/s"], 1, &rows),
    ]))
}

pub(super) fn indexes(report: &Value) -> Result<Section> {
    let (documents, plain_ms) = (number(report, "/documents")?, number(report, "/load_ms")?);
    let per_document = |load_ms: f64| figure(load_ms * 1e3 / documents);
    let mut rows = vec![vec!["None".to_owned(), per_document(plain_ms), figure(1.0), "n/a".to_owned()]];
    for cost in items(report, "/indexes")? {
        let (index, load_ms) = (text(cost, "/index")?, number(cost, "/load_ms")?);
        let build = figure(number(cost, "/build_ms")? / 1e3);
        rows.push(vec![format!("`{index}`"), per_document(load_ms), figure(load_ms / plain_ms), build]);
    }
    Ok(Section::from(vec![
        paragraph(&format!(
            "One node loads {} XML orders of about 1 KB in batches, once without an index and once with each index. \
             Build time is the time to add the index to a container that already holds the orders. Each figure is a \
             single measurement.",
            whole(documents)
        )),
        table(&["Index", "Load time per document (µs)", "Relative to no index", "Build time (s)"], 1, &rows),
    ]))
}

pub(super) fn validation(report: &Value) -> Result<Section> {
    Ok(Section::from(vec![paragraph(&format!(
        "One node imports {} orders of about 1 KB from one file, at {} documents per second with an XML Schema and at {} \
         without. Figures are medians of {} alternating rounds.",
        whole(number(report, "/documents")?),
        whole(number(report, "/per_second/with")?),
        whole(number(report, "/per_second/without")?),
        number(report, "/rounds")?
    ))]))
}
