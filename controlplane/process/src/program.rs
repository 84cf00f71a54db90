//! What the `main` functions of both server programs share: the log, errors on the terminal, and the exit code.

use crate::corruption::{Corruption, is_corruption};
use crate::error::{StartError, storage_help};
use crate::json_log;
use crate::log_queue::{LogQueue, queue_standard_error, standard_error};
use crate::signals::end;
use clap::{ArgMatches, Command};
use phoenixmldb_config::{LogConfig, LogFormat};
use phoenixmldb_raft::Fatal;
use phoenixmldb_types::panic_message::panic_message;
use phoenixmldb_usage::NothingToRun;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::fs::{File, OpenOptions};
use std::io::{IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::panic::PanicHookInfo;
use std::path::Path;
use std::sync::Arc;
use tracing_subscriber::filter::Directive;
use tracing_subscriber::fmt::writer::{BoxMakeWriter, MakeWriterExt};

/// Parses the command line as [`phoenixmldb_usage::parse_args`] does. If the line or the environment asks for JSON logs,
/// every error is JSON from here on, including one in that line.
#[must_use]
pub fn parse_args(grammar: Command) -> ArgMatches {
    let line: Vec<_> = std::env::args_os().collect();
    if json_log::is_requested(&line, std::env::var_os("PHOENIXMLDB_LOG_FORMAT")) {
        json_log::enable();
        if let Err(NothingToRun::Error(text)) = phoenixmldb_usage::parse_line(grammar.clone(), &line) {
            print_error_text(&text);
            end(i32::from(phoenixmldb_usage::EXIT_CODE));
        }
    }
    phoenixmldb_usage::parse_args(grammar)
}

/// Starts logging to standard error, and to the configured file. A file that cannot be opened does not keep the node
/// from serving.
pub fn start_log(config: &LogConfig) {
    let (file, failure) = match config.file.as_deref().map(|path| (path, open_log_file(path).and_then(LogQueue::start)))
    {
        Some((_, Ok(file))) => (Some(file), None),
        Some((path, Err(error))) => (None, Some(format!("cannot open logging.file {}: {error}", path.display()))),
        None => (None, None),
    };
    let has_colors = file.is_none() && std::io::stderr().is_terminal();
    queue_standard_error();
    let writer = match file {
        Some(file) => BoxMakeWriter::new(standard_error.and(move || file.clone())),
        None => BoxMakeWriter::new(standard_error),
    };
    // The filter would report an invalid directive itself, as plain text.
    let (valid, invalid): (Vec<&str>, Vec<&str>) =
        config.level.split(',').partition(|directive| directive.parse::<Directive>().is_ok());
    // The Raft library logs much at every level that does not concern operators.
    let filter = tracing_subscriber::EnvFilter::new(format!("openraft=error,{}", valid.join(",")));
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer);
    // Reporting a failed write would panic once the terminal is closed, which a server outlives.
    let log = log.log_internal_errors(false);
    match config.format {
        LogFormat::Text => {
            // The default hook would wait for a stalled collector.
            std::panic::set_hook(Box::new(print_panic));
            log.with_ansi(has_colors).init();
        }
        LogFormat::Json => {
            json_log::enable();
            log.with_ansi(false).json().flatten_event(true).with_current_span(false).with_span_list(false).init();
        }
    }
    for directive in invalid {
        tracing::error!("ignoring {directive:?} in the log level; use a level or a module=level pair");
    }
    if let Some(failure) = failure {
        tracing::error!("{failure}; logging to standard error only until the path is corrected");
    }
}

fn print_panic(panic: &PanicHookInfo<'_>) {
    let location = panic.location().map(ToString::to_string).unwrap_or_default();
    let (thread, message) = (std::thread::current(), panic_message(panic.payload()));
    let mut text = format!("thread '{}' panicked at {location}:\n{message}\n", thread.name().unwrap_or("<unnamed>"));
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        text += &format!("stack backtrace:\n{backtrace}");
    }
    drop(standard_error().write_all(text.as_bytes()));
}

/// Opens the file for appending, so that it can be rotated by truncation. The log has the shapes of queries, so a new file
/// is readable by its owner only.
fn open_log_file(path: &Path) -> std::io::Result<File> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// Prints on stderr why a program does not start: what has failed, why, and what to type next.
pub fn print_error(program: &str, why: &str, next: &str) {
    let next = if next.is_empty() { format!("{program} --help") } else { next.to_owned() };
    print_error_text(&phoenixmldb_usage::error_text(&format!("run {program}"), why, &next));
}

fn print_error_text(text: &str) {
    if json_log::is_enabled() {
        return json_log::print_error(module_path!(), json_log::error_fields(text));
    }
    // There is no other place for this text if stderr fails.
    drop(standard_error().write_all(text.as_bytes()));
}

/// Says which of these instruction sets the processor lacks. Each has its name and whether it is there.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn missing_instructions(sets: &[(&str, bool)]) -> Option<String> {
    let missing: Vec<&str> = sets.iter().filter(|(_, there)| !there).map(|(name, _)| *name).collect();
    (!missing.is_empty()).then(|| format!("this processor does not support {} instructions", missing.join(" and ")))
}

/// Refuses to start on a processor that lacks what `deploy/build/rocksdb.sh` compiles RocksDB for. The process would end
/// at its first checksum, and nobody would know why.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
pub fn check_processor(program: &str) {
    let sets = [("SSE4.2", is_x86_feature_detected!("sse4.2")), ("PCLMULQDQ", is_x86_feature_detected!("pclmulqdq"))];
    if let Some(why) = missing_instructions(&sets) {
        print_error(program, &why, "in a virtual machine, choose the processor type host or x86-64-v2");
        end(1)
    }
}

/// Elsewhere, the RocksDB crate chooses instructions that every processor has.
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
pub fn check_processor(_program: &str) {}

/// Ends the program with its exit code, and prints the error if there is one.
pub fn finish(program: &str, ended: Result<(), StartError>) -> ! {
    match ended {
        Ok(()) => end(0),
        Err(error) => {
            print_error(program, &error.to_string(), &error.help());
            end(1)
        }
    }
}

/// Handles a replica that cannot go on: the process ends, because the replica could differ from the others.
#[must_use]
pub fn end_on_fatal(corruption: Arc<Corruption>) -> Arc<dyn Fn(Fatal) + Send + Sync> {
    Arc::new(move |fatal| {
        let reason = &fatal.reason;
        tracing::error!(%reason, next = storage_help(reason), "a replica cannot continue; exiting");
        if !is_corruption(&fatal) {
            end(1);
        }
        corruption.record(reason);
        // The replica has stopped, and the heartbeat that tells operators why may need the calling thread.
        let corruption = corruption.clone();
        let exit = std::thread::Builder::new().spawn(move || {
            corruption.wait_until_reported();
            end(1);
        });
        if exit.is_err() {
            end(1);
        }
    })
}

#[cfg(all(test, target_os = "linux", target_arch = "x86_64"))]
mod tests {
    use super::*;

    #[test]
    fn a_processor_that_is_too_old_is_named_by_what_it_lacks() {
        assert_eq!(missing_instructions(&[("SSE4.2", true), ("PCLMULQDQ", true)]), None);
        let why = missing_instructions(&[("SSE4.2", false), ("PCLMULQDQ", false)]).unwrap();
        assert_eq!(why, "this processor does not support SSE4.2 and PCLMULQDQ instructions");
    }
}
