//! Formats a report as Markdown, for the terminal and for the benchmarks page alike.

use super::queries::QUERIES;
use super::report::{Figure, Outcome, Phase, Report, Row, Step, System};
use super::writes::WRITES_PER_S;
use crate::markdown::{figure, paragraph, table, whole};
use crate::phoenixmldb::SHARDS;
use std::collections::BTreeSet;

/// Follows a figure from an earlier run, and a ratio that depends on one.
const EARLIER: &str = "†";

/// Extracts the number for one column from an outcome.
type Quantity = fn(&Outcome) -> Option<f64>;

fn cpu_s(outcome: &Outcome) -> Option<f64> {
    if let Outcome::Time(time) = outcome { Some(time.cpu_s) } else { None }
}

pub(super) fn wall_s(outcome: &Outcome) -> Option<f64> {
    if let Outcome::Time(time) = outcome { Some(time.wall_s) } else { None }
}

fn megabytes(outcome: &Outcome) -> Option<f64> {
    if let Outcome::Bytes(bytes) = outcome { Some(*bytes as f64 / 1e6) } else { None }
}

/// Indexed queries can take less than a millisecond, so small numbers get a fourth decimal.
fn number(value: f64) -> String {
    if value < 0.1 { format!("{value:.4}") } else { figure(value) }
}

pub(super) fn label(row: &Row) -> String {
    let name = &row.name;
    match (row.step, row.phase) {
        (Step::Load, Phase::Size) => format!("{name}, load"),
        (_, Phase::Once) => name.clone(),
        (Step::Load | Step::Scans, _) => format!("{name}, no index"),
        (Step::Indexes, _) => format!("{name}, value indexes"),
        (Step::Text, _) => format!("{name}, text index"),
    }
}

fn phase_label(phase: Phase) -> String {
    match phase {
        Phase::Once | Phase::Size => String::new(),
        Phase::First => "first".to_owned(),
        Phase::Second => "second".to_owned(),
        Phase::Writes => format!("{WRITES_PER_S} writes/s"),
    }
}

impl Report {
    fn mark(&self, figures: &[&Figure]) -> &'static str {
        if figures.iter().all(|figure| figure.run == self.run) { "" } else { EARLIER }
    }

    fn ratio(&self, row: &Row, quantity: Quantity) -> Option<String> {
        let ours = self.get(System::PhoenixmlDb, row)?;
        let theirs = self.get(System::PostgreSql, row)?;
        let ratio = quantity(&ours.outcome)? / quantity(&theirs.outcome).filter(|divisor| *divisor > 0.0)?;
        Some(format!("{}{}", figure(ratio), self.mark(&[ours, theirs])))
    }

    /// The figures of both systems, and their ratio.
    fn cells(&self, row: &Row, quantity: Quantity) -> [String; 3] {
        let cell = |system| match self.get(system, row) {
            Some(found) => quantity(&found.outcome).map_or("failed".to_owned(), number) + self.mark(&[found]),
            None => "n/a".to_owned(),
        };
        [cell(System::PhoenixmlDb), cell(System::PostgreSql), self.ratio(row, quantity).unwrap_or("n/a".to_owned())]
    }

    /// The rows in the order of a complete run, whatever the order in which they were measured.
    pub(super) fn rows(&self) -> Vec<&Row> {
        let mut rows: Vec<&Row> = self.figures.iter().map(|figure| &figure.row).collect();
        let place = |row: &Row| QUERIES.iter().position(|query| query.name() == row.name);
        rows.sort_by_key(|row| (row.step, place(row), row.name.clone(), row.phase));
        rows.dedup();
        rows
    }

    /// The versions of the servers behind the figures of the latest run, or behind those of earlier runs.
    fn versions(&self, of_latest_run: bool) -> String {
        let figures = self.figures.iter().filter(|figure| (figure.run == self.run) == of_latest_run);
        let versions: BTreeSet<&str> = figures.map(|figure| figure.version.as_str()).collect();
        Vec::from_iter(versions).join(" and ")
    }

    /// One line that announces a figure which has just been measured.
    pub(super) fn progress(&self, figure: &Figure) -> String {
        let row = &figure.row;
        let value = match &figure.outcome {
            Outcome::Time(time) => format!("{} s CPU, {} s wall", number(time.cpu_s), number(time.wall_s)),
            Outcome::Bytes(bytes) => format!("{} MB", whole(*bytes as f64 / 1e6)),
            Outcome::Failed(reason) => format!("FAILED: {reason}"),
        };
        let ratio = self.ratio(row, cpu_s).filter(|_| figure.system == System::PhoenixmlDb);
        let ratio = ratio.map(|ratio| format!(", CPU ratio {ratio}")).unwrap_or_default();
        format!("{:<12}{:<38}{:<12}{value}{ratio}", figure.system.name(), label(row), phase_label(row.phase))
    }

    fn method(&self) -> String {
        let documents = whole(f64::from(self.conditions.documents));
        let memory = match self.conditions.memory_bytes {
            Some(bytes) => format!("{} MiB of memory, including its page cache,", whole((bytes >> 20) as f64)),
            None => "unlimited memory".to_owned(),
        };
        let cores = match self.conditions.cores {
            1 => "one core".to_owned(),
            cores => format!("{cores} cores"),
        };
        paragraph(&format!(
            "Each system stores {documents} orders of about 1 KB, and runs alone with {memory} and {cores}. PhoenixmlDb \
             stores XML on one node with {SHARDS} shards and default settings. PostgreSQL stores `jsonb`, with \
             expression indexes, a GIN text index and a quarter of the memory as shared buffers. The server restarts \
             before the first run of each query, and every answer is checked. The value indexes cover the identifier, \
             the total and the status, but not the keys of \"ten groups\" and \"n/10 groups\". Most figures are \
             single measurements. See [Large containers](../../tests/bench/README.md#large-containers) for the method."
        ))
    }

    /// The method, and warnings about figures that are not comparable.
    pub(crate) fn preface(&self) -> Vec<String> {
        let mut blocks = vec![self.method()];
        if self.conditions.memory_bytes.is_none() {
            blocks.push(paragraph(
                "**No memory limit was set.** Both servers could use all memory of the machine, so these figures do not \
                 show how they handle data that exceeds it. CPU times have a resolution of 10 ms.",
            ));
        }
        if self.figures.iter().any(|figure| figure.run != self.run) {
            blocks.push(paragraph(&format!(
                "**These figures are not all from the same run.** Those marked {EARLIER} were measured earlier, with {}, \
                 and ratios marked {EARLIER} depend on them.",
                self.versions(false)
            )));
        }
        blocks
    }

    pub(crate) fn sizes(&self) -> Option<String> {
        let rows = self.rows().into_iter().filter(|row| row.phase == Phase::Size);
        let rows: Vec<_> = rows.map(|row| [&[label(row)][..], &self.cells(row, megabytes)].concat()).collect();
        (!rows.is_empty()).then(|| table(&["Size", "PhoenixmlDb (MB)", "PostgreSQL (MB)", "Ratio"], 1, &rows))
    }

    fn times(&self) -> String {
        let has_limit = self.figures.iter().any(|figure| figure.system == System::DuckDb);
        let mut times = Vec::new();
        for row in self.rows().into_iter().filter(|row| row.phase != Phase::Size) {
            let labels = [label(row), phase_label(row.phase)];
            let limit = self
                .get(System::DuckDb, row)
                .and_then(|found| Some(number(cpu_s(&found.outcome)?) + self.mark(&[found])));
            let limit = has_limit.then(|| limit.unwrap_or_default());
            times.push([&labels[..], &self.cells(row, cpu_s), &self.cells(row, wall_s), limit.as_slice()].concat());
        }
        let head = [
            "Operation",
            "Run",
            "PhoenixmlDb CPU (s)",
            "PostgreSQL CPU (s)",
            "CPU ratio",
            "PhoenixmlDb wall (s)",
            "PostgreSQL wall (s)",
            "Wall ratio",
        ];
        table(&[&head, has_limit.then_some("DuckDB CPU (s)").as_slice()].concat(), 2, &times)
    }

    /// All figures, for the terminal.
    pub(crate) fn table(&self) -> String {
        let environment = paragraph(&format!("Measured with {} on {}.", self.versions(true), self.machine));
        let blocks: Vec<String> = self.preface().into_iter().chain([self.times()]).chain(self.sizes()).collect();
        format!("{environment}\n\n{}\n", blocks.join("\n\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::report::{Conditions, Time};
    use super::*;
    use crate::machine::Machine;
    use std::path::Path;

    const CONDITIONS: Conditions = Conditions { documents: 20_000, memory_bytes: Some(2 << 30), cores: 2 };

    fn run(work: &Path, conditions: Conditions, outcomes: &[(System, Outcome)]) -> String {
        let mut report = Report::resume(work, conditions, Machine::default()).unwrap();
        for (system, outcome) in outcomes.iter().cloned() {
            let row = Row { step: Step::Scans, name: "lookup".to_owned(), phase: Phase::First };
            report.set(Figure { system, version: system.name().to_owned(), run: report.run, row, outcome });
        }
        report.save(work).unwrap();
        report.table()
    }

    fn time(cpu_s: f64) -> Outcome {
        Outcome::Time(Time { cpu_s, wall_s: 1.0 })
    }

    #[test]
    fn figures_from_an_earlier_run_are_marked() {
        let work = tempfile::tempdir().unwrap();
        let text = run(work.path(), CONDITIONS, &[(System::PostgreSql, time(2.0)), (System::PhoenixmlDb, time(6.0))]);
        assert!(text.contains("| lookup, no index | first | 6.00 | 2.00 | 3.00 | 1.00 | 1.00 | 1.00 |"), "{text}");
        assert!(!text.contains("same run") && !text.contains("No memory limit"), "{text}");
        let text = run(work.path(), CONDITIONS, &[(System::PhoenixmlDb, time(3.0))]);
        assert!(
            text.contains("| first | 3.00 | 2.00† | 1.50† |") && text.contains("not all from the same run"),
            "{text}"
        );
    }

    #[test]
    fn figures_under_other_limits_are_not_reused() {
        let work = tempfile::tempdir().unwrap();
        run(work.path(), CONDITIONS, &[(System::PostgreSql, time(2.0))]);
        let failed = (System::PhoenixmlDb, Outcome::Failed("wrong answer".to_owned()));
        let text = run(work.path(), Conditions { memory_bytes: None, ..CONDITIONS }, &[failed]);
        assert!(text.contains("| first | failed | n/a | n/a |") && text.contains("No memory limit was set"), "{text}");
    }
}
