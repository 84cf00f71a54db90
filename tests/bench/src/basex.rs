//! Documents and queries in BaseX, which answers in the process that asks: `peers/CollectionPeer.java`.

use crate::machine;
use crate::measured::{Measured, RUNS, WARM, size_of_files};
use anyhow::{Context, Result, ensure};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// What `--systems` calls it.
pub(crate) const NAME: &str = "basex";

const JAR: &str = "/usr/share/java/basex.jar";

/// Whether BaseX and a Java compiler are installed.
pub(crate) fn is_installed() -> bool {
    Path::new(JAR).exists() && Command::new("javac").arg("-version").output().is_ok()
}

/// The directory in which BaseX keeps its databases.
pub(crate) fn home(folder: &Path) -> PathBuf {
    folder.join("basex")
}

/// Compiles a Java driver, and returns the command that runs it with piped input and output.
pub(crate) fn driver(folder: &Path, class: &str, text: &str) -> Result<Command> {
    let source = folder.join(format!("{class}.java"));
    std::fs::write(&source, text)?;
    let compiled = Command::new("javac").args(["-cp", JAR, "-d"]).arg(folder).arg(&source).status()?;
    ensure!(compiled.success(), "the driver does not compile against {JAR}");
    std::fs::create_dir(home(folder))?;
    let mut command = Command::new("java");
    command.arg(format!("-Dorg.basex.path={}", home(folder).display()));
    command.args(["-cp", &format!("{}:{JAR}", folder.display()), class]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    Ok(command)
}

/// Stores a file, or those of a folder, as the collection `orders`, and measures the queries.
pub(crate) fn measure(folder: &Path, files: &Path, queries: &[&str]) -> Result<Measured> {
    let mut peer = driver(folder, "CollectionPeer", include_str!("../peers/CollectionPeer.java"))?
        .arg(files)
        .args([WARM.as_millis().to_string(), RUNS.to_string()])
        .spawn()?;
    let mut questions = peer.stdin.take().context("its input")?;
    for query in queries {
        writeln!(questions, "{query}")?;
    }
    drop(questions);
    let mut lines = BufReader::new(peer.stdout.take().context("its output")?).lines();
    let load_ms = lines.next().context("BaseX has stored nothing")??.parse()?;
    let mut measured = Measured { load_ms, ..Measured::default() };
    for line in lines {
        let line = line?;
        let mut fields = line.splitn(3, '\t');
        let mut field = || fields.next().with_context(|| line.clone());
        measured.first_ms.push(field()?.parse()?);
        measured.query_ms.push(field()?.parse()?);
        let result = field()?;
        measured.memory_bytes = measured.memory_bytes.max(machine::memory_bytes([peer.id()].into_iter()));
        measured.results.push(result.to_owned());
    }
    ensure!(peer.wait()?.success() && measured.results.len() == queries.len(), "BaseX has not answered every query");
    measured.disk_bytes = size_of_files(&home(folder))?;
    Ok(measured)
}
