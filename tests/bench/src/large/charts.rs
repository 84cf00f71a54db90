//! Selects the comparisons that the benchmarks page shows. All are of wall time.

use super::report::{Phase, Report, Row, Step, System};
use super::section::wall_s;
use crate::chart::Chart;
use crate::comparison::Case;
use anyhow::{Context, Result};

fn is_first_scan(row: &Row) -> bool {
    row.step == Step::Scans && row.phase == Phase::First
}

impl Report {
    /// Loads and builds are in seconds, and queries in milliseconds.
    fn cases(&self, peer: System, is_shown: fn(&Row) -> bool) -> Result<Vec<Case>> {
        let case = |row: &Row| {
            let scale = if row.phase == Phase::Once { 1.0 } else { 1e3 };
            let time = |system: System| {
                let seconds = self.get(system, row).and_then(|figure| wall_s(&figure.outcome));
                seconds.with_context(|| format!("{} has no time for {}", system.name(), row.name))
            };
            Ok(Case::of_times(&row.name, time(System::PhoenixmlDb)? * scale, time(peer)? * scale))
        };
        self.rows().into_iter().filter(|row| is_shown(row)).map(case).collect()
    }

    pub(crate) fn charts(&self) -> Result<Vec<Chart>> {
        let chart = |name, title, is_shown: fn(&Row) -> bool| {
            self.cases(System::PostgreSql, is_shown).map(|cases| Chart { name, title, peer: "PostgreSQL", cases })
        };
        let mut charts = vec![
            chart("large-loading", "Loading and indexing (s)", |row| row.phase == Phase::Once)?,
            chart("large-scans", "Queries without an index, first run (ms)", is_first_scan)?,
            chart("large-indexes", "Queries with indexes, second run (ms)", |row| {
                row.step != Step::Scans && row.phase == Phase::Second
            })?,
            chart("large-writes", "Queries with indexes, under writes (ms)", |row| row.phase == Phase::Writes)?,
        ];
        if self.figures.iter().any(|figure| figure.system == System::DuckDb) {
            let title = "Queries without an index, first run, beside DuckDB's typed columns (ms)";
            let cases = self.cases(System::DuckDb, is_first_scan)?;
            charts.push(Chart { name: "large-duckdb", title, peer: "DuckDB", cases });
        }
        charts.retain(|chart| !chart.cases.is_empty());
        Ok(charts)
    }
}
