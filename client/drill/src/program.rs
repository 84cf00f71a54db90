//! Runs `phoenixmldb-cluster` itself for what operators would type: `join`, `backup`, `restore`. So a drill proves these
//! commands too.

use crate::error::DrillError;
use crate::limits::POLL_MS;
use phoenixmldb_types::shell;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The program, and the cluster that it talks to.
#[derive(Clone, Debug)]
pub struct Program {
    pub path: PathBuf,
    pub endpoints: Vec<String>,
}

/// A process that is killed when nobody waits for it any more.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended, and there is nobody to tell.
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

impl Program {
    /// Runs a command, and returns its standard output. Error: it has failed.
    pub(crate) async fn run(&self, args: &[&str]) -> Result<String, DrillError> {
        let line = format!("phoenixmldb-cluster {}", Vec::from_iter(args.iter().map(shell::word)).join(" "));
        let io = || DrillError::io(line.clone());
        // Files take any amount of output without anybody reading it.
        let files = [tempfile::NamedTempFile::new().map_err(io())?, tempfile::NamedTempFile::new().map_err(io())?];
        let [out, error] = [files[0].reopen().map_err(io())?, files[1].reopen().map_err(io())?];
        let mut command = Command::new(&self.path);
        command.args(args).arg("--quiet").stdin(Stdio::null()).stdout(out).stderr(error);
        command.env("PHOENIXMLDB_ENDPOINTS", self.endpoints.join(","));
        // What the drill does to the cluster is no reason to talk to another one from now on.
        command.env("PHOENIXMLDB_CONTEXTS", "/dev/null").env_remove("PHOENIXMLDB_CONTEXT");
        let mut running = Running(command.spawn().map_err(io())?);
        let ended = loop {
            if let Some(ended) = running.0.try_wait().map_err(io())? {
                break ended;
            }
            tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
        };
        let [out, error] = [&files[0], &files[1]].map(|file| std::fs::read_to_string(file.path()).unwrap_or_default());
        if ended.success() {
            return Ok(out);
        }
        let why = error.lines().find_map(|line| line.trim().strip_prefix("why:")).unwrap_or(&error).trim().to_owned();
        Err(DrillError::Program { line, why: if why.is_empty() { ended.to_string() } else { why } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_command_that_fails_says_why() {
        let program = Program { path: "/bin/sh".into(), endpoints: vec!["a:1".into(), "b:2".into()] };
        assert_eq!(program.run(&["-c", "echo $PHOENIXMLDB_ENDPOINTS"]).await.unwrap(), "a:1,b:2\n");
        let refuses = "echo '  why:  it does not want to' >&2; exit 3";
        let error = program.run(&["-c", refuses]).await.unwrap_err().to_string();
        assert!(error.ends_with("exit 3': it does not want to"), "{error}");
    }
}
