//! The reports of drills: two files each, one for people and one for programs.

use crate::error::CliError;
use crate::exit::Exit;
use crate::files::save;
use crate::output::{Out, document};
use phoenixmldb_drills::Report;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The kind of a report as JSON.
pub(super) const KIND: &str = "DrillReport";

#[derive(clap::Args)]
pub(super) struct Reports {
    /// Report directory [default: ~/.local/state/phoenixmldb/drills]
    #[arg(long, value_name = "DIR")]
    reports: Option<PathBuf>,
}

fn io(error: std::io::Error) -> CliError {
    CliError::io(&error)
}

/// Writes a report. Returns the path of the file for people.
pub(super) fn keep(folder: &Path, report: &Report) -> Result<PathBuf, CliError> {
    // The time comes first, so the last name is that of the last report.
    let name = format!("{}-{}", report.begun.replace(':', "-"), report.drill.name());
    let json = format!("{:#}\n", document(KIND, report)?);
    for (ending, text) in [("json", json), ("txt", report.text())] {
        let file = folder.join(format!("{name}.{ending}"));
        save(&file, text.as_bytes(), false)?;
    }
    Ok(folder.join(name + ".txt"))
}

impl Reports {
    fn path(&self) -> Result<PathBuf, CliError> {
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let state = || set("XDG_STATE_HOME").or_else(|| Some(set("HOME")?.join(".local/state")));
        let found = self.reports.clone().or_else(|| Some(state()?.join("phoenixmldb/drills")));
        found.ok_or_else(|| {
            CliError::new(Exit::Refused, "there is no default report directory: HOME is not set")
                .next("specify one: --reports DIR")
        })
    }

    /// The folder, which is made if it is missing.
    pub(super) fn folder(&self) -> Result<PathBuf, CliError> {
        let path = self.path()?;
        fs_err::create_dir_all(&path).map_err(io)?;
        Ok(path)
    }

    /// Shows a report, or the last one.
    pub(super) fn show(&self, out: &Out, file: Option<PathBuf>) -> Result<Exit, CliError> {
        let file = match file {
            Some(file) => file,
            None => self.last()?,
        };
        let text = fs_err::read(&file).map_err(io)?;
        let report: Report = serde_json::from_slice(&text).map_err(|error| {
            let why = format!("{} is not a drill report: {error}", file.display());
            CliError::new(Exit::Failed, why).next("pass a .json file from the report directory")
        })?;
        if out.json() {
            out.value(KIND, &report)?
        } else {
            out.text(&report.text())?
        }
        Ok(Exit::Ok)
    }

    fn last(&self) -> Result<PathBuf, CliError> {
        let folder = self.path()?;
        let entries = fs_err::read_dir(&folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let last = entries.filter(|path| path.extension() == Some(OsStr::new("json"))).max();
        last.ok_or_else(|| {
            let why = format!("there is no report in {}", folder.display());
            CliError::new(Exit::Failed, why).next("phoenixmldb-cluster drill ls")
        })
    }
}
