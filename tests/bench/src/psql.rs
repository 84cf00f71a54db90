//! A session of `psql`, or of DuckDB's shell, that stays open, so that connecting is not part of any measurement.

use anyhow::{Context, Result, bail};
use std::io::{BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// Printed after the rows of each request. No query returns it.
const END_MARKER: &str = "end-of-rows";

const INPUT_BUFFER_BYTES: usize = 1 << 16;

pub(crate) struct Session {
    pub(crate) process: Child,
    /// The shell's command that prints its argument.
    echo: &'static str,
    input: BufWriter<ChildStdin>,
    output: BufReader<ChildStdout>,
}

impl Session {
    /// Connects to the server whose socket is in `socket_directory`. The port is part of the socket's name.
    pub(crate) fn open(programs: &Path, socket_directory: &Path, port: u16) -> Result<Self> {
        let mut command = Command::new(programs.join("psql"));
        // Variables such as `PGHOSTADDR` would redirect the session to another server.
        command.env_clear().args(["-XAtq", "-U", "postgres", "-v", "ON_ERROR_STOP=1", "-h"]).arg(socket_directory);
        command.arg("-p").arg(port.to_string());
        let mut session = Self::spawn(command, "\\echo")?;
        session.run("set client_min_messages = error")?;
        Ok(session)
    }

    /// Starts a shell that prints one line for each row, and exits at the first error.
    pub(crate) fn spawn(mut command: Command, echo: &'static str) -> Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.spawn().context("starting the SQL shell")?;
        let input =
            BufWriter::with_capacity(INPUT_BUFFER_BYTES, process.stdin.take().context("the input of the SQL shell")?);
        let output = BufReader::new(process.stdout.take().context("the output of the SQL shell")?);
        Ok(Self { process, echo, input, output })
    }

    /// Runs statements, and returns their rows.
    pub(crate) fn run(&mut self, statements: &str) -> Result<Vec<String>> {
        self.request(|input| writeln!(input, "{statements};"))
    }

    /// Runs a `COPY ... FROM STDIN`, and streams the rows to it.
    pub(crate) fn copy(&mut self, statement: &str, mut rows: impl Iterator<Item = [String; 2]>) -> Result<()> {
        self.request(|input| {
            writeln!(input, "{statement};")?;
            rows.try_for_each(|[first, second]| writeln!(input, "{first}\t{second}"))?;
            writeln!(input, "\\.")
        })?;
        Ok(())
    }

    fn request(&mut self, send: impl FnOnce(&mut dyn Write) -> std::io::Result<()>) -> Result<Vec<String>> {
        let sent = send(&mut self.input)
            .and_then(|()| writeln!(self.input, "{} {END_MARKER}", self.echo))
            .and_then(|()| self.input.flush());
        if sent.is_ok() {
            let mut rows = Vec::new();
            for line in self.output.by_ref().lines() {
                let line = line?;
                if line == END_MARKER {
                    return Ok(rows);
                }
                rows.push(line);
            }
        }
        // A pipe closes only when the SQL shell exits, which it does at the first error.
        let mut message = String::new();
        if let Some(errors) = &mut self.process.stderr {
            errors.read_to_string(&mut message)?;
        }
        bail!("the SQL shell exited: {}", message.trim())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
