//! `restore`: creates a data directory from a backup, by running `phoenixmldb-cluster restore` against a private server
//! on the loopback address. Other users of the machine can reach that address, so the server admits only a random key.
//!
//! The server works in a staging directory inside the target, and its files are moved up only when the restore is
//! complete. A restore that fails therefore never leaves a database that opens with part of its documents.

use crate::failure::{Exit, Failure, print};
use fs_err as fs;
use phoenixmldb_process::data_dir::DataDir;
use phoenixmldb_process::signals::Signals;
use phoenixmldb_types::shell;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::time::Instant;

const STAGING: &str = ".restoring";
const LOCK_FILE: &str = "LOCK";

/// What an otherwise empty directory may contain. File systems create `lost+found` at their mount point.
const HARMLESS: [&str; 3] = [LOCK_FILE, STAGING, "lost+found"];

/// Longest wait for the private server to open its port, and then to become healthy. It usually takes a second.
const START_LIMIT: Duration = Duration::from_secs(120);

/// Time between two looks at a child process.
const POLL: Duration = Duration::from_millis(20);

#[derive(clap::Args)]
pub(crate) struct Restore {
    /// Data directory to create; it must be empty or not exist
    pub(crate) data: PathBuf,
    /// Backup file, S3 object or repository, or - for standard input
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Full backup that an incremental backup is based on
    #[arg(long, value_name = "FILE")]
    base: Option<PathBuf>,
    /// In a repository, use the last backup up to this time [default: the newest]
    #[arg(long, value_name = "TIME")]
    at: Option<OsString>,
    /// File with the secret age key of an encrypted backup
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Number of shards of the new database [default: that of phoenixmldb-server]
    #[arg(long, value_name = "COUNT")]
    shards: Option<u32>,
    /// Restore only containers, without the users, protection and settings of the backup; this can expose them
    #[arg(long)]
    data_only: bool,
    /// Create this administrator, for a backup that has none who could log in
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// File containing the password of --user [default: prompt]
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,
    /// Keep the database even if a document, an index, a schema or a setting could not be restored
    #[arg(long)]
    allow_partial: bool,
    /// The backup has users that are encrypted with a passphrase
    #[arg(long, conflicts_with = "data_only")]
    with_secrets: bool,
    /// File containing the passphrase of the secrets, or - for standard input [default: prompt]
    #[arg(long, value_name = "FILE", requires = "with_secrets")]
    passphrase_file: Option<PathBuf>,
}

impl Restore {
    pub(crate) fn run(&self, as_json: bool) -> Result<(), Failure> {
        // Before locking, so that a directory with other files is left untouched, and again once nothing can change it.
        refuse_data(&self.data)?;
        let _lock = DataDir::open(&self.data).map_err(Failure::locking)?;
        refuse_data(&self.data)?;
        let staging = Staging::create(self.data.join(STAGING))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Failure::io)?;
        let (summary, is_whole) = runtime.block_on(async {
            let mut signals = Signals::listen().map_err(Failure::io)?;
            tokio::select! {
                biased;
                () = signals.came() => Err(Failure::new(
                    Exit::Interrupted,
                    "interrupted; the data directory was left empty",
                    "run the command again",
                )),
                summary = self.fill(&staging, as_json) => summary,
            }
        })?;
        staging.publish(&self.data).map_err(Failure::io)?;
        print(&summary)?;
        if !as_json {
            print(format!("Next:\n  phoenixmldb-server --data {}\n", shell::path(&self.data)).as_bytes())?;
        }
        let partial =
            || Failure::new(Exit::Partial, "the database lacks what is named above", "start the server, and add it");
        is_whole.then_some(()).ok_or_else(partial)
    }

    /// Restores the backup into the staging directory. Returns the output of `phoenixmldb-cluster restore`, and whether it has
    /// restored everything.
    async fn fill(&self, staging: &Staging, as_json: bool) -> Result<(Vec<u8>, bool), Failure> {
        let mut command = staging.command("phoenixmldb-server")?;
        command.arg("--data").arg(staging.data()).args(["--bind", "127.0.0.1", "--port", "0"]);
        command.args(self.shards.map(|count| format!("--shards={count}")));
        let log = std::fs::File::create(staging.log()).map_err(Failure::io)?;
        let mut server = Running::start(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log))?;
        let endpoint = staging.endpoint(&mut server).await?;

        let mut command = staging.command("phoenixmldb-cluster")?;
        command.args(["--endpoint", endpoint.as_str(), "status", "--wait", "healthy"]);
        command.arg(format!("--timeout={}s", START_LIMIT.as_secs()));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        if !Running::start(&mut command)?.wait().await?.success() {
            return Err(staging.server_failure("did not become healthy"));
        }

        // With TLS, the restore can require it of all clients if the source did.
        let authority = staging.folder.join("ca.crt");
        let mut command = staging.command("phoenixmldb-cluster")?;
        command.args(["--endpoint", endpoint.as_str(), "secure", "tls", "--ca"]).arg(&authority);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        if !Running::start(&mut command)?.wait().await?.success() {
            return Err(staging.server_failure("has no certificate"));
        }
        let cluster = || {
            let mut command = staging.command("phoenixmldb-cluster")?;
            command.args(["--endpoint", endpoint.as_str(), "--tls-ca"]).arg(&authority);
            Ok::<_, Failure>(command)
        };

        if let Some(user) = &self.user {
            let mut command = cluster()?;
            command.args(["user", "add", "--role", "admin"]).stdout(Stdio::null());
            if let Some(file) = &self.password_file {
                command.arg("--password-file").arg(file);
            }
            if !Running::start(command.args(["--", user.as_str()]))?.wait().await?.success() {
                let why = "the user was not created for the reason above; the data directory was left empty";
                return Err(Failure::new(Exit::Failed, why, "fix the cause, and run this command again"));
            }
        }

        let summary = staging.folder.join("summary");
        let mut command = cluster()?;
        command.arg("restore").args(self.restore_flags(as_json));
        command.stdout(std::fs::File::create(&summary).map_err(Failure::io)?);
        let status = Running::start(&mut command)?.wait().await?;
        // A restore that has not reached its end prints no summary.
        let is_partial =
            status.code() == Some(Exit::Partial as i32) && fs::metadata(&summary).is_ok_and(|file| file.len() > 0);
        if !(status.success() || is_partial && self.allow_partial) {
            // Standard output names the documents that were rejected, if any were.
            drop(std::io::stderr().lock().write_all(&fs::read(&summary).unwrap_or_default()));
            let why = "the restore failed for the reason above; the data directory was left empty";
            let next = if is_partial {
                "to do without what is missing, add --allow-partial"
            } else {
                "fix the cause, and run this command again"
            };
            return Err(Failure::new(Exit::Failed, why, next));
        }

        kill_process(Pid::from_child(&server.0), Signal::TERM).map_err(|error| Failure::io(error.into()))?;
        if !server.wait().await?.success() {
            return Err(staging.server_failure("did not shut down cleanly"));
        }
        Ok((fs::read(&summary).map_err(Failure::io)?, status.success()))
    }

    fn restore_flags(&self, as_json: bool) -> Vec<OsString> {
        let files = [
            ("--from=", Some(self.from.as_os_str())),
            ("--base=", self.base.as_deref().map(Path::as_os_str)),
            ("--at=", self.at.as_deref()),
            ("--identity=", self.identity.as_deref().map(Path::as_os_str)),
            ("--passphrase-file=", self.passphrase_file.as_deref().map(Path::as_os_str)),
        ];
        let files = files.into_iter().filter_map(|(flag, file)| {
            let mut word = OsString::from(flag);
            word.push(file?);
            Some(word)
        });
        let switches = [
            self.with_secrets.then_some("--with-secrets"),
            self.data_only.then_some("--data-only"),
            self.allow_partial.then_some("--allow-partial"),
            as_json.then_some("--json"),
        ];
        files.chain(switches.into_iter().flatten().map(OsString::from)).collect()
    }
}

fn refuse_data(data: &Path) -> Result<(), Failure> {
    if !data.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(data).map_err(Failure::io)? {
        let name = entry.map_err(Failure::io)?.file_name();
        if !HARMLESS.iter().any(|harmless| name == *harmless) {
            let why = format!("{} is not empty: it contains {}", data.display(), name.display());
            return Err(Failure::new(Exit::Refused, why, "specify a new directory, or move this one aside"));
        }
    }
    Ok(())
}

/// The directory of an unfinished restore. It is deleted on drop.
struct Staging {
    folder: PathBuf,
    /// The only credential that the server accepts. It is not stored, so it ends with this process.
    key: String,
}

impl Staging {
    fn create(path: PathBuf) -> Result<Self, Failure> {
        if path.exists() {
            // A restore that was killed may have left its server running.
            drop(DataDir::open(&path.join("data")).map_err(Failure::locking)?);
            fs::remove_dir_all(&path).map_err(Failure::io)?;
        }
        fs::create_dir(&path).map_err(Failure::io)?;
        Ok(Self { folder: path, key: phoenixmldb_process::new_private_key() })
    }

    fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    fn log(&self) -> PathBuf {
        self.folder.join("server.log")
    }

    /// A program that is installed beside this one, isolated from the settings of any real server or cluster.
    fn command(&self, program: &str) -> Result<Command, Failure> {
        let path = std::env::current_exe().map_err(Failure::io)?.with_file_name(program);
        if !path.exists() {
            let next = "install phoenixmldb-admin, phoenixmldb-server and phoenixmldb-cluster in one directory";
            return Err(Failure::new(Exit::Failed, format!("{} does not exist", path.display()), next));
        }
        let mut command = Command::new(path);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("PHOENIXMLDB_") || name == "RUST_LOG" {
                command.env_remove(name);
            }
        }
        command.env("PHOENIXMLDB_CONTEXTS", self.folder.join("contexts.toml"));
        command.env("PHOENIXMLDB_PRIVATE_KEY", &self.key).env("PHOENIXMLDB_SECRET", &self.key);
        Ok(command)
    }

    /// Waits for the server to log its client address. It chooses the port itself, because a port chosen for it could
    /// be taken by another database first, which would then receive the documents.
    async fn endpoint(&self, server: &mut Running) -> Result<String, Failure> {
        let deadline = Instant::now() + START_LIMIT;
        loop {
            if let Some(address) = client_address(&fs::read_to_string(self.log()).unwrap_or_default()) {
                return Ok(address.to_owned());
            }
            if server.0.try_wait().map_err(Failure::io)?.is_some() || Instant::now() >= deadline {
                return Err(self.server_failure("did not start"));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    fn server_failure(&self, what: &str) -> Failure {
        let log = fs::read_to_string(self.log()).unwrap_or_default();
        // The three lines of an error message.
        let mut last: Vec<&str> = log.lines().rev().take(3).map(str::trim).collect();
        last.reverse();
        let why = format!("the temporary server {what}; its log ends with: {}", last.join("; "));
        Failure::new(Exit::Failed, why, "fix the cause, and run this command again")
    }

    /// Moves the files of the stopped server into `target`, which keeps its own lock file.
    fn publish(self, target: &Path) -> std::io::Result<()> {
        let entries = fs::read_dir(self.data())?.collect::<Result<Vec<_>, _>>()?;
        for entry in entries.iter().filter(|entry| entry.file_name() != LOCK_FILE) {
            fs::rename(entry.path(), target.join(entry.file_name()))?;
        }
        fs::File::open(target)?.sync_all()
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        // The next restore deletes what remains.
        drop(fs::remove_dir_all(&self.folder));
    }
}

fn client_address(log: &str) -> Option<&str> {
    Some(log.split_once("listening on ")?.1.split_once(" for clients")?.0)
}

/// A child process, which is killed on drop.
struct Running(Child);

impl Running {
    fn start(command: &mut Command) -> Result<Self, Failure> {
        command.spawn().map(Self).map_err(Failure::io)
    }

    async fn wait(&mut self) -> Result<ExitStatus, Failure> {
        loop {
            if let Some(status) = self.0.try_wait().map_err(Failure::io)? {
                return Ok(status);
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
