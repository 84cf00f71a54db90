//! The output of `queries --top`: what each query shape and endpoint has cost.

use crate::error::CliError;
use crate::output::Out;
use crate::table::table;
use phoenixmldb_client::v1::{ListQueryStatisticsResponse, ShapeStatistics};
use phoenixmldb_status::query_statistics::{
    HEADINGS, advice, contention_advice, document_label, figures, incompleteness, label, shards_per_commit, to_json,
};
use phoenixmldb_tui::format::cut;

/// Columns of a shape, unless all of it is asked for.
const SHAPE_COLUMNS: usize = 60;

pub(super) fn show(out: &Out, statistics: &ListQueryStatisticsResponse, with_shards: bool) -> Result<(), CliError> {
    if out.json() {
        out.value("QueryStatistics", &to_json(statistics))?;
    } else {
        out.text(
            &(shapes(out, &statistics.shapes, with_shards)
                + &contended_documents(statistics)
                + &commits(&statistics.shapes)),
        )?;
        for shape in &statistics.shapes {
            [advice(shape), contention_advice(shape)]
                .iter()
                .flatten()
                .for_each(|advice| out.note(&format!("{}\n  {advice}", cut(&label(shape), SHAPE_COLUMNS))));
        }
        if (statistics.shapes.len() as u64) < statistics.total_shapes {
            out.note(&format!(
                "{} of {} shapes; see --limit and --sort",
                statistics.shapes.len(),
                statistics.total_shapes
            ));
        }
        if statistics.evicted_shapes > 0 {
            out.note(&format!("little-used shapes evicted to make room: {}", statistics.evicted_shapes));
        }
    }
    if let Some(note) = incompleteness(statistics) {
        out.note(&note);
    }
    Ok(())
}

fn shapes(out: &Out, shapes: &[ShapeStatistics], with_shards: bool) -> String {
    // The last figure is shown only on request, because scripts find the query by its position.
    let count = HEADINGS.len() - usize::from(!with_shards);
    let head = out.wide().then_some("ID").into_iter().chain(HEADINGS.into_iter().take(count)).chain(["QUERY"]);
    let mut rows = vec![head.map(str::to_owned).collect::<Vec<_>>()];
    for shape in shapes {
        let text = if out.wide() { label(shape) } else { cut(&label(shape), SHAPE_COLUMNS) };
        rows.push(
            out.wide()
                .then(|| shape.id.clone())
                .into_iter()
                .chain(figures(shape).into_iter().take(count))
                .chain([text])
                .collect(),
        );
    }
    table(&rows)
}

/// The commits of the shapes that have had conflicts.
fn commits(shapes: &[ShapeStatistics]) -> String {
    let row = |shape: &ShapeStatistics| {
        Some(vec![shape.commits.to_string(), shards_per_commit(shape)?, cut(&label(shape), SHAPE_COLUMNS)])
    };
    let head = ["COMMITS", "SHARDS/COMMIT", "QUERY"].map(str::to_owned).to_vec();
    let rows = Vec::from_iter([head].into_iter().chain(shapes.iter().filter(|it| it.conflicts > 0).filter_map(row)));
    if rows.len() > 1 { format!("\n{}", table(&rows)) } else { String::new() }
}

fn contended_documents(statistics: &ListQueryStatisticsResponse) -> String {
    if statistics.contended_documents.is_empty() {
        return String::new();
    }
    let mut rows = vec![vec!["CONFLICTS".to_owned(), "DOCUMENT".to_owned()]];
    rows.extend(statistics.contended_documents.iter().map(|it| vec![it.conflicts.to_string(), document_label(it)]));
    format!("\n{}", table(&rows))
}
