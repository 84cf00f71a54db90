//! Takes one system through one step: prepares its indexes, measures each row and checks each answer.

use super::answers::expected;
use super::confinement::Confinement;
use super::database::{Database, TIMEOUT};
use super::orders::Orders;
use super::queries::{self, INDEXES, Index, Query, RUNS_MAX};
use super::report::{Figure, Outcome, Phase, Report, Row, Step, System, Time};
use super::writes;
use crate::measured::size_of_files;
use anyhow::{Context, Result, bail, ensure};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;
use tokio::time::Instant;

/// The word that selects the index builds in `--rows`.
pub(super) const BUILD: &str = "build";

/// The kernel charges a running thread only at the next timer tick or when it blocks, which can be after its reply.
const ACCOUNTING_DELAY: Duration = Duration::from_millis(2);

/// The pause before each run under writes, in which new writes invalidate what the previous run cached.
const WRITES_PAUSE: Duration = Duration::from_millis(400);

/// Runs under writes are repeated only until they have taken this long in total, so that a slow query runs once.
const WRITES_BUDGET: Duration = Duration::from_secs(1);

/// A dropped automatic index is not created again, so a query needs more attempts only if it attracts several.
const ATTEMPTS_MAX: u32 = 4;

/// A system under test, with what the benchmark knows about it.
pub(super) struct Subject<'a> {
    pub(super) system: System,
    pub(super) version: String,
    pub(super) database: Box<dyn Database + 'a>,
    pub(super) confinement: &'a Confinement,
}

pub(super) struct Runner<'a, 'b> {
    pub(super) subject: &'a mut Subject<'b>,
    pub(super) step: Step,
    pub(super) orders: &'a Orders,
    /// The prefixes that `--rows` gave. Empty selects every row.
    pub(super) rows: &'a [String],
    pub(super) work: &'a Path,
    pub(super) report: &'a mut Report,
    pub(super) say: fn(&str),
}

/// A checked run of a query.
struct Sample {
    time: Time,
    note: String,
}

impl Runner<'_, '_> {
    /// Runs the step, and stops the server so that the other system has the machine to itself.
    pub(super) fn run(&mut self) -> Result<()> {
        let confinement = self.subject.confinement;
        let (result, peak_bytes) = confinement.with_peak_memory(|| match self.step {
            Step::Load => self.load(),
            Step::Scans => self.scans(),
            Step::Indexes => self.indexes(),
            Step::Text => self.text(),
        });
        result.and(self.subject.database.stop())?;
        // The peak of some of the rows would understate that of the step.
        match peak_bytes.filter(|_| self.rows.is_empty() || self.step == Step::Load) {
            Some(bytes) => self.record("peak memory", Phase::Size, Outcome::Bytes(bytes), ""),
            None => Ok(()),
        }
    }

    fn load(&mut self) -> Result<()> {
        let data = self.subject.database.directories().all;
        if data.exists() {
            std::fs::remove_dir_all(&data).with_context(|| format!("removing {}", data.display()))?;
        }
        self.subject.database.initialize()?;
        let orders = self.orders;
        self.measure_change("load", |database| database.load(orders))
    }

    fn scans(&mut self) -> Result<()> {
        self.restart()?;
        self.drop_indexes_except(&[])?;
        self.queries(queries::scans(), &[], &[Phase::First, Phase::Second])
    }

    fn indexes(&mut self) -> Result<()> {
        let indexes = queries::value_indexes();
        self.restart()?;
        self.drop_indexes_except(indexes)?;
        self.build("build three value indexes", indexes)?;
        self.queries(queries::indexed(), indexes, &[Phase::First, Phase::Second, Phase::Writes])
    }

    fn text(&mut self) -> Result<()> {
        self.restart()?;
        self.drop_indexes_except(&INDEXES)?;
        self.build("build a text index", queries::text_indexes())?;
        self.queries(queries::searches(), &INDEXES, &[Phase::First, Phase::Second])
    }

    fn is_selected(&self, name: &str) -> bool {
        self.rows.is_empty() || self.rows.iter().any(|prefix| name.starts_with(prefix))
    }

    fn announce(&self, text: &str) {
        (self.say)(&format!("{:<12}{text}", self.subject.system.name()));
    }

    fn record(&mut self, name: &str, phase: Phase, outcome: Outcome, note: &str) -> Result<()> {
        let figure = Figure {
            system: self.subject.system,
            version: self.subject.version.clone(),
            run: self.report.run,
            row: Row { step: self.step, name: name.to_owned(), phase },
            outcome,
        };
        self.report.set(figure.clone());
        let line = self.report.progress(&figure);
        (self.say)(&if note.is_empty() { line } else { format!("{line} ({note})") });
        self.report.save(self.work)
    }

    fn cpu_time(&mut self) -> Result<Duration> {
        self.subject.confinement.cpu_time(self.subject.database.pid()?)
    }

    /// Waits for background work, such as compaction, so that it is charged to its cause and not to the next row.
    fn wait_until_idle(&mut self) -> Result<()> {
        if !crate::machine::wait_until_idle(TIMEOUT, || self.cpu_time())? {
            self.announce(&format!("WARNING: still busy after {} s without requests; continuing", TIMEOUT.as_secs()));
        }
        Ok(())
    }

    fn restart(&mut self) -> Result<()> {
        self.subject.database.stop()?;
        self.subject.database.start()?;
        self.wait_until_idle()
    }

    /// Drops all other indexes, declared or automatic, and returns whether there were any.
    fn drop_indexes_except(&mut self, allowed: &[Index]) -> Result<bool> {
        let mut others = self.subject.database.indexes()?;
        others.retain(|stored| allowed.iter().all(|index| index.name != stored.name));
        for index in &others {
            self.announce(&format!("dropping the index {}", index.name));
            self.subject.database.drop_index(&index.name)?;
        }
        Ok(!others.is_empty())
    }

    /// Builds the indexes from scratch, unless they exist and `--rows` leaves the build out.
    fn build(&mut self, name: &str, indexes: &[Index]) -> Result<()> {
        let mut existing = self.subject.database.indexes()?;
        existing.retain(|stored| indexes.iter().any(|index| index.name == stored.name));
        let are_usable = existing.len() == indexes.len() && existing.iter().all(|stored| stored.is_complete);
        if are_usable && !self.is_selected(name) {
            return Ok(());
        }
        for index in &existing {
            self.subject.database.drop_index(&index.name)?;
        }
        let orders = self.orders;
        self.measure_change(name, |database| database.build_indexes(indexes, orders))
    }

    /// Measures a load or a build, and the size of the files after it.
    fn measure_change(&mut self, name: &str, change: impl FnOnce(&mut dyn Database) -> Result<()>) -> Result<()> {
        let result = self.time_change(change);
        let outcome = match &result {
            Ok(time) => Outcome::Time(*time),
            Err(error) => Outcome::Failed(format!("{error:#}")),
        };
        self.record(name, Phase::Once, outcome, "")?;
        result?;
        self.subject.database.stop()?;
        let directories = self.subject.database.directories();
        let log_bytes = size_of_files(&directories.log)?;
        let data_bytes = size_of_files(&directories.all)? - log_bytes;
        self.record("data on disk", Phase::Size, Outcome::Bytes(data_bytes), "")?;
        self.record("log on disk", Phase::Size, Outcome::Bytes(log_bytes), "")
    }

    fn time_change(&mut self, change: impl FnOnce(&mut dyn Database) -> Result<()>) -> Result<Time> {
        self.restart()?;
        let cpu_before = self.cpu_time()?;
        let started = Instant::now();
        change(self.subject.database.as_mut())?;
        let wall_s = started.elapsed().as_secs_f64();
        self.subject.database.flush()?;
        self.wait_until_idle()?;
        Ok(Time { cpu_s: self.cpu_time()?.saturating_sub(cpu_before).as_secs_f64(), wall_s })
    }

    /// A failed query is recorded and the others still run, because a large run is too expensive to abandon.
    fn queries(&mut self, queries: &[Query], allowed: &[Index], phases: &[Phase]) -> Result<()> {
        for &query in queries {
            if !self.is_selected(query.name()) {
                continue;
            }
            let mut remaining = phases;
            let Err(error) = self.query(query, allowed, &mut remaining) else { continue };
            // If the server has exited, that explains more than the client's error.
            let reason = format!("{:#}", self.subject.database.pid().err().unwrap_or(error));
            self.report.failures.push(format!("{}, {}: {reason}", self.subject.system.name(), query.name()));
            for &phase in remaining {
                self.record(query.name(), phase, Outcome::Failed(reason.clone()), "")?;
            }
        }
        Ok(())
    }

    /// Measures the phases of a query, and leaves in `remaining` those that a failure prevented.
    ///
    /// Disabling automatic indexes would also disable the caches that a second run is meant to show. Instead, a run
    /// counts only if no other index than the `allowed` ones exists after it.
    fn query(&mut self, query: Query, allowed: &[Index], remaining: &mut &[Phase]) -> Result<()> {
        let phases = *remaining;
        'attempts: for _ in 0..ATTEMPTS_MAX {
            *remaining = phases;
            self.restart()?;
            for &phase in phases {
                let sample = match phase {
                    Phase::Writes => self.sample_under_writes(query)?,
                    Phase::Second => self.sample(query, 1)?,
                    _ => self.sample(query, 0)?,
                };
                if self.drop_indexes_except(allowed)? {
                    self.announce(&format!("measuring {} again, because an automatic index appeared", query.name()));
                    continue 'attempts;
                }
                self.record(query.name(), phase, Outcome::Time(sample.time), &sample.note)?;
                *remaining = &remaining[1..];
            }
            return Ok(());
        }
        bail!("an automatic index appeared in each of {ATTEMPTS_MAX} attempts")
    }

    fn sample(&mut self, query: Query, run: u32) -> Result<Sample> {
        let statement = query.statement(self.orders, run);
        let cpu_before = self.cpu_time()?;
        let started = Instant::now();
        let answer = self.subject.database.query(&statement)?;
        let wall_s = started.elapsed().as_secs_f64();
        sleep(ACCOUNTING_DELAY);
        let cpu_s = self.cpu_time()?.saturating_sub(cpu_before).as_secs_f64();
        let expected = expected(self.orders, query, run);
        ensure!(
            answer.items == expected,
            "wrong answer: {:.300} instead of {}",
            answer.items.join(", "),
            expected.join(", ")
        );
        Ok(Sample { time: Time { cpu_s, wall_s }, note: answer.access_path })
    }

    /// The run with the median CPU time, because a single short run may or may not coincide with a write.
    fn sample_under_writes(&mut self, query: Query) -> Result<Sample> {
        let writer = self.subject.database.writer(self.orders)?;
        let (mut samples, rate) = writes::during(writer, self.orders.count, || {
            let mut samples: Vec<Sample> = Vec::new();
            for run in 2..RUNS_MAX {
                sleep(WRITES_PAUSE);
                samples.push(self.sample(query, run)?);
                if samples.iter().map(|sample| sample.time.wall_s).sum::<f64>() > WRITES_BUDGET.as_secs_f64() {
                    break;
                }
            }
            Ok(samples)
        })?;
        samples.sort_by(|a, b| a.time.cpu_s.total_cmp(&b.time.cpu_s));
        let Sample { time, note } = samples.swap_remove(samples.len() / 2);
        let separator = if note.is_empty() { "" } else { "; " };
        Ok(Sample { time, note: format!("{note}{separator}{rate:.0} writes/s achieved") })
    }
}
