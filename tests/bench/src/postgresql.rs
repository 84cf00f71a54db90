//! The orders of `--collection` in PostgreSQL: one row with an `xml` column for each, and no index on values.
//!
//! The server is a new one in the benchmark's folder, with its default settings, and listens on a socket file alone.

use crate::measured::{Measured, size_of_files};
use anyhow::{Context, Result, ensure};
use phoenixmldb_local::orders;
use std::fmt::Write as _;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

/// What `--systems` calls it.
pub(crate) const NAME: &str = "postgresql";

/// The programs of the newest version that Debian's packages have installed.
fn programs() -> Option<PathBuf> {
    let versions =
        std::fs::read_dir("/usr/lib/postgresql").ok()?.filter_map(|entry| Some(entry.ok()?.path().join("bin")));
    versions.filter(|programs| programs.join("initdb").exists()).max()
}

pub(crate) struct Server {
    pub(crate) programs: PathBuf,
    pub(crate) home: PathBuf,
    pub(crate) is_root: bool,
}

impl Server {
    /// Prepares a home for a server in `folder`, or reuses it. `None`: PostgreSQL is not installed.
    pub(crate) fn in_folder(folder: &Path) -> Result<Option<Self>> {
        let Some(programs) = programs() else { return Ok(None) };
        let home = folder.join(NAME);
        std::fs::create_dir_all(&home)?;
        let is_root = Path::new("/proc/self").metadata()?.uid() == 0;
        if is_root {
            std::fs::set_permissions(folder, PermissionsExt::from_mode(folder.metadata()?.mode() | 0o011))?;
            ensure!(Command::new("chown").arg("postgres").arg(&home).status()?.success(), "there is no user postgres");
        }
        Ok(Some(Self { programs, home, is_root }))
    }

    /// Runs one of its programs, and returns what it prints. They refuse to run as root.
    pub(crate) fn run(&self, program: &str, args: &[&str]) -> Result<String> {
        let path = self.programs.join(program);
        let mut command = Command::new(if self.is_root { Path::new("runuser") } else { &path });
        if self.is_root {
            command.args(["-u", "postgres", "--"]).arg(&path);
        }
        command.args(args).current_dir(&self.home).env("PGDATA", self.home.join("data")).env("PGHOST", &self.home);
        let output = command.output().with_context(|| program.to_owned())?;
        ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs a statement so many times in one session. Returns the milliseconds of each run, and the rows of the last in one line.
    fn timed(&self, statement: &str, times: usize) -> Result<(Vec<f64>, String)> {
        let mut args = vec!["-XAtq", "-d", "postgres", "-v", "ON_ERROR_STOP=1", "-c", "\\timing on"];
        args.extend(std::iter::repeat_n(["-c", statement], times).flatten());
        let (mut took, mut rows, mut result) = (Vec::new(), Vec::new(), String::new());
        for line in self.run("psql", &args)?.lines() {
            match line.strip_prefix("Time: ").and_then(|time| time.split(' ').next()) {
                Some(ms) => {
                    took.push(ms.parse()?);
                    result = std::mem::take(&mut rows).join(" ");
                }
                None => rows.push(line.to_owned()),
            }
        }
        ensure!(took.len() == times, "psql has not timed {statement}");
        Ok((took, result))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.run("pg_ctl", &["stop", "--mode", "fast"]));
    }
}

/// `None`: PostgreSQL is not installed. Its memory is that of many processes, and is not measured.
pub(crate) fn measure(folder: &Path, documents: u32, queries: &[&str]) -> Result<Option<Measured>> {
    let Some(server) = Server::in_folder(folder)? else { return Ok(None) };
    let mut rows = String::new();
    (0..documents)
        .try_for_each(|number| writeln!(rows, "{}\t{}", orders::name(number), orders::order(number).0.trim_end()))?;
    std::fs::write(server.home.join("orders.tsv"), rows)?;
    server.run("initdb", &["--encoding", "UTF8", "--locale", "C"])?;
    let options = format!("-c listen_addresses= -k '{}'", server.home.display());
    server.run("pg_ctl", &["start", "--log", "log", "-o", &options])?;
    server.timed("create table orders (name text primary key, doc xml)", 1)?;
    let mut measured =
        Measured { load_ms: server.timed("\\copy orders from orders.tsv", 1)?.0[0], ..Measured::default() };
    server.timed("vacuum analyze orders", 1)?;
    for query in queries {
        // Every run parses all documents and takes seconds, so a third one would show nothing new.
        let (took, result) = server.timed(query, 2)?;
        measured.first_ms.push(took[0]);
        measured.query_ms.push(took[1]);
        measured.results.push(result);
    }
    let data = server.home.join("data");
    drop(server);
    measured.disk_bytes = size_of_files(&data)?;
    Ok(Some(measured))
}
