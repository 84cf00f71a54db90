//! Measures a container that exceeds the caches, on one node and in PostgreSQL under the same memory and CPU limits.
//!
//! The systems take turns step by step, and only one server runs at a time. The code is synchronous, because it does
//! one thing at a time and talks to PostgreSQL through pipes. `tests/bench/README.md` describes the method.

mod answers;
mod cgroup;
mod charts;
mod confinement;
mod database;
mod duckdb;
mod node;
mod orders;
mod postgres;
mod queries;
mod report;
mod section;
mod steps;
mod work;
mod writes;

pub(crate) use report::{DUCKDB, Report};

use crate::machine::{self, Machine};
use crate::postgresql::Server;
use anyhow::{Context, Result, ensure};
use cgroup::Cgroup;
use confinement::Confinement;
use database::Database;
use orders::{DOCUMENTS_MAX, DOCUMENTS_MIN, Orders};
use phoenixmldb_types::units;
use report::{Conditions, Step, System};
use std::path::{Path, PathBuf};
use steps::{Runner, Subject};
use work::WorkDirectory;

/// Below this, the servers' minimum buffers no longer fit.
const MEMORY_BYTES_MIN: u64 = 256 << 20;

#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Options for --large")]
pub(crate) struct Options {
    /// Steps to run, always in the default order; a system without data is loaded in any case
    #[arg(long, requires = "large", value_delimiter = ',', default_value = "load,scans,indexes,text")]
    steps: Vec<Step>,
    /// Measure only the rows whose names begin with these words, such as lookup,page; existing indexes are reused unless
    /// the list includes build
    #[arg(long, requires = "large", value_delimiter = ',', value_name = "NAMES")]
    rows: Vec<String>,
    /// Keep the data and the figures in this directory, and reuse those of earlier runs; the user postgres must be able
    /// to reach it
    #[arg(long, requires = "large", conflicts_with = "data", value_name = "DIRECTORY")]
    work: Option<PathBuf>,
    /// Directory with phoenixmldb-server and phoenixmldb-cluster [default: that of this program]
    #[arg(long, requires = "large", value_name = "DIRECTORY")]
    binaries: Option<PathBuf>,
    /// Memory limit of each server, including its page cache; needs root
    #[arg(long, requires = "large", default_value = "2GiB", value_name = "SIZE", value_parser = units::size_bytes)]
    memory: u64,
    /// Number of cores that each server may use, if the machine has that many
    #[arg(long, requires = "large", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..))]
    cores: u16,
}

impl Options {
    fn check(&self, documents: u32) -> Result<()> {
        ensure!(
            (DOCUMENTS_MIN..=DOCUMENTS_MAX).contains(&documents),
            "--large takes {DOCUMENTS_MIN} to {DOCUMENTS_MAX} documents; for one large document, use --large-document"
        );
        ensure!(self.memory >= MEMORY_BYTES_MIN, "--memory must be at least {}MiB", MEMORY_BYTES_MIN >> 20);
        let names: Vec<&str> = queries::QUERIES.iter().map(|query| query.name()).chain([steps::BUILD]).collect();
        for prefix in &self.rows {
            let is_known = names.iter().any(|name| name.starts_with(prefix));
            ensure!(is_known, "no row begins with \"{prefix}\"; the rows are: {}", names.join(", "));
        }
        Ok(())
    }

    fn binaries(&self) -> Result<PathBuf> {
        match &self.binaries {
            Some(directory) => directory.canonicalize().with_context(|| format!("--binaries {}", directory.display())),
            None => Ok(phoenixmldb_local::sibling(node::SERVER)?.with_file_name("")),
        }
    }
}

/// Confines every system in the same way: if one cannot get a cgroup, none does.
fn confine(systems: &[System], options: &Options, say: fn(&str)) -> Result<Vec<Confinement>> {
    let cores = confinement::choose_cores(options.cores.into())?;
    let cgroups: Result<Vec<Cgroup>> =
        systems.iter().map(|system| Cgroup::create(system.name(), options.memory)).collect();
    if let Err(error) = &cgroups {
        say(&format!(
            "\nWARNING: NO MEMORY LIMIT IS SET ({error:#}).\n\
             The servers can use all memory of this machine. Run as root for figures that can be published.\n"
        ));
    }
    let mut cgroups = cgroups.unwrap_or_default().into_iter();
    Ok(systems.iter().map(|_| Confinement { cgroup: cgroups.next(), cores: cores.clone() }).collect())
}

/// `None`: the system is not installed.
fn subject<'a>(
    system: System,
    confinement: &'a Confinement,
    work: &Path,
    options: &Options,
) -> Result<Option<Subject<'a>>> {
    let database: Box<dyn Database + 'a> = match system {
        System::PhoenixmlDb => Box::new(node::Node::new(&work.join(system.name()), &options.binaries()?, confinement)?),
        System::DuckDb => {
            let Some(found) = duckdb::DuckDb::new(work.join(system.name()), confinement, options.memory) else {
                return Ok(None);
            };
            Box::new(found)
        }
        System::PostgreSql => {
            let Some(server) = Server::in_folder(work)? else { return Ok(None) };
            Box::new(postgres::Postgres::new(server, confinement, options.memory))
        }
    };
    Ok(Some(Subject { system, version: database.version()?, database, confinement }))
}

fn describe_machine(work: &Path, options: &Options) -> Result<Machine> {
    let commit = options.binaries().ok().and_then(|binaries| machine::commit_of(&binaries.join(node::SERVER)));
    Ok(Machine { commit: commit.unwrap_or("unknown".to_owned()), ..machine::describe(work)? })
}

/// Runs the steps in `folder`, or in the directory that `--work` names. Blocks, and needs a Tokio runtime.
pub(crate) fn measure(
    folder: &Path,
    documents: u32,
    systems: &[String],
    options: &Options,
    say: fn(&str),
) -> Result<Report> {
    options.check(documents)?;
    // PostgreSQL goes first, so that each of our figures can be printed with its ratio.
    let mut chosen = vec![System::PostgreSql, System::DuckDb, System::PhoenixmlDb];
    chosen.retain(|system| systems.iter().any(|name| name == system.name()));
    let work = WorkDirectory::open(options.work.as_deref().unwrap_or(folder), documents)?;
    let confinements = confine(&chosen, options, say)?;
    let mut subjects = Vec::new();
    for (&system, confinement) in chosen.iter().zip(&confinements) {
        match subject(system, confinement, &work.path, options)? {
            Some(subject) => subjects.push(subject),
            None => say(&format!("{} is not installed; measuring without it", system.name())),
        }
    }
    let confinement = subjects.first().context("--large needs phoenixmldb or postgresql in --systems")?.confinement;
    let memory_bytes = confinement.cgroup.as_ref().map(Cgroup::limit_bytes);
    let conditions = Conditions { documents, memory_bytes, cores: confinement.cores.len() };
    let mut report = Report::resume(&work.path, conditions, describe_machine(&work.path, options)?)?;
    let orders = Orders::new(documents);
    for step in [Step::Load, Step::Scans, Step::Indexes, Step::Text] {
        for subject in &mut subjects {
            let system = subject.system;
            let is_loaded = work.is_loaded(system);
            let is_wanted = options.steps.contains(&step);
            match step {
                Step::Load if is_loaded && !is_wanted => {
                    subject.confinement.fill_page_cache(&subject.database.directories().documents)?;
                    continue;
                }
                Step::Load => work.set_loaded(system, false)?,
                Step::Indexes | Step::Text if system == System::DuckDb => continue,
                _ if is_loaded && is_wanted => {}
                _ => continue,
            }
            let rows = &options.rows;
            let result =
                Runner { subject, step, orders: &orders, rows, work: &work.path, report: &mut report, say }.run();
            match result {
                Ok(()) => work.set_loaded(system, true)?,
                Err(error) => {
                    let failure = format!("{}, step {step:?}: {error:#}", system.name());
                    say(&format!("FAILED: {failure}"));
                    report.failures.push(failure);
                }
            }
        }
    }
    report.machine = describe_machine(&work.path, options)?;
    report.save(&work.path)?;
    Ok(report)
}
