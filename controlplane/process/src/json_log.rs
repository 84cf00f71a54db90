//! Keeps standard error valid JSON under `--log-format json`, for the output that bypasses the log: errors that end
//! the program, and panics. No log level hides these.

use phoenixmldb_types::panic_message::panic_message;
use serde_json::{Value, json};
use std::backtrace::{Backtrace, BacktraceStatus};
use std::ffi::OsString;
use std::io::Write;
use std::panic::PanicHookInfo;
use std::sync::atomic::{AtomicBool, Ordering};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

pub(crate) fn is_enabled() -> bool {
    IS_ENABLED.load(Ordering::Relaxed)
}

pub(crate) fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
    std::panic::set_hook(Box::new(|panic| print_error("panic", panic_fields(panic))));
}

/// Whether a command line starts a server with JSON logs. The line may be invalid, so clap cannot tell.
pub(crate) fn is_requested(line: &[OsString], variable: Option<OsString>) -> bool {
    let words: Vec<_> = line.iter().skip(1).map(|word| word.to_string_lossy()).collect();
    let is_subcommand = words.first().is_some_and(|word| !word.starts_with('-'));
    let flag = words.iter().enumerate().rev().find_map(|(index, word)| match word.strip_prefix("--log-format")? {
        "" => words.get(index + 1).map(|value| value == "json"),
        rest => rest.strip_prefix('=').map(|value| value == "json"),
    });
    !is_subcommand && flag.unwrap_or_else(|| variable.is_some_and(|value| value == "json"))
}

/// Splits the three lines of [`phoenixmldb_usage::error_text`] into fields.
pub(crate) fn error_fields(text: &str) -> Value {
    let (message, rest) = text.split_once("\n  why:  ").unwrap_or((text, ""));
    let (why, next) = rest.rsplit_once("\n  next: ").unwrap_or((rest, ""));
    json!({ "message": message.trim_start_matches("error: "), "why": why, "next": next.trim_end() })
}

fn panic_fields(panic: &PanicHookInfo<'_>) -> Value {
    let mut fields = json!({
        "message": panic_message(panic.payload()),
        "thread": std::thread::current().name(),
        "location": panic.location().map(ToString::to_string),
    });
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        fields["backtrace"] = backtrace.to_string().into();
    }
    fields
}

/// Writes one line with the same members as an entry of the log.
pub(crate) fn print_error(target: &str, fields: Value) {
    let mut timestamp = String::new();
    // Writing to a string cannot fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
    let mut entry = json!({ "timestamp": timestamp, "level": "ERROR" });
    if let (Some(entry), Value::Object(fields)) = (entry.as_object_mut(), fields) {
        entry.extend(fields);
    }
    entry["target"] = target.into();
    // If standard error cannot be written, there is nowhere to report that.
    drop(crate::log_queue::standard_error().write_all(format!("{entry}\n").as_bytes()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_flag_wins_over_earlier_ones_and_the_variable() {
        for (line, variable, expected) in [
            ("ps --nonsense --log-format json", None, true),
            ("ps --log-format=json", Some("text"), true),
            ("ps --log-format=json --log-format text", Some("json"), false),
            ("ps --log-format", None, false),
            ("ps --log-formatted json", None, false),
            ("ps", Some("json"), true),
            ("ps config show", Some("json"), false),
        ] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(is_requested(&words, variable.map(OsString::from)), expected, "{line}");
        }
    }

    #[test]
    fn an_error_keeps_its_three_parts() {
        let text = phoenixmldb_usage::error_text("run ps", "two\nlines", "ps --help");
        assert_eq!(error_fields(&text), json!({"message": "cannot run ps", "why": "two\nlines", "next": "ps --help"}));
    }

    /// The hook is global, so the test runs itself again in a process of its own.
    #[test]
    fn a_panic_is_one_json_line() {
        const IS_CHILD: &str = "PHOENIXMLDB_TEST_PANIC";
        if std::env::var_os(IS_CHILD).is_some() {
            enable();
            assert!(std::panic::catch_unwind(|| panic!("first\n\"second\"")).is_err());
            return;
        }
        let output = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "json_log::tests::a_panic_is_one_json_line", "--nocapture"])
            .env(IS_CHILD, "1")
            .env("RUST_BACKTRACE", "0")
            .output()
            .unwrap();
        let text = String::from_utf8(output.stderr).unwrap();
        assert_eq!(text.lines().count(), 1, "{text}");
        let entry: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(entry["message"], "first\n\"second\"");
        assert_eq!(entry["target"], "panic");
    }
}
