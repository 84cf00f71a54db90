//! The history of the shell, and what is kept out of its file.

use super::limits::{HISTORY_ENTRIES_MAX, HISTORY_ENTRY_BYTES_MAX};
use crate::output::report;
use phoenixmldb_import::make_private;
use phoenixmldb_status::format::is_obeyed;
use rustyline::Config;
use rustyline::error::ReadlineError;
use rustyline::history::{FileHistory, History};
use std::path::{Path, PathBuf};

/// A statement that contains one of these, in any case, may contain a secret. `pxk_` begins every API key.
const SECRET_MARKS: [&str; 9] =
    ["password", "passwd", "passphrase", "secret", "apikey", "api-key", "api_key", "hmac", "pxk_"];

/// Appends statements to a file that only its owner can read.
pub(super) struct HistoryFile {
    path: PathBuf,
    /// Separate from the editor's history, which also has the statements that are not saved.
    saved: FileHistory,
}

/// Whether the editor may show the statement again. It would print control characters as they are.
pub(super) fn can_recall(statement: &str) -> bool {
    statement.len() <= HISTORY_ENTRY_BYTES_MAX && !statement.contains(is_obeyed)
}

fn can_save(statement: &str) -> bool {
    let lowercase = statement.to_lowercase();
    !statement.starts_with(' ') && !SECRET_MARKS.iter().any(|mark| lowercase.contains(mark))
}

pub(super) fn empty() -> Result<FileHistory, ReadlineError> {
    Ok(FileHistory::with_config(&Config::builder().max_history_size(HISTORY_ENTRIES_MAX)?.build()))
}

fn warn(path: &Path, error: &ReadlineError) {
    let path = path.display();
    report(&format!("warning: the history is not saved: {path}: {error}; fix or remove the file, or add --no-history"));
}

impl HistoryFile {
    /// Loads the file into `recalled`. `None`: there is no home directory, or the file is unusable, which is reported.
    pub(super) fn open(recalled: &mut FileHistory) -> Option<Self> {
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let folder = set("XDG_STATE_HOME").or_else(|| set("HOME").map(|home| home.join(".local/state")))?;
        let folder = folder.join("phoenixmldb");
        let path = folder.join("history");
        let mut load = || -> Result<FileHistory, ReadlineError> {
            make_private(&folder)?;
            if path.exists() {
                recalled.load(&path)?;
            }
            empty()
        };
        let saved = load().inspect_err(|error| warn(&path, error)).ok()?;
        Some(Self { path, saved })
    }

    /// Saves a statement at once, so that concurrent shells and killed ones lose nothing. `None`: the file has become
    /// unusable, which is reported.
    pub(super) fn with(mut self, statement: &str) -> Option<Self> {
        if can_save(statement) {
            let appended = self.saved.add(statement).and_then(|_| self.saved.append(&self.path));
            appended.inspect_err(|error| warn(&self.path, error)).ok()?;
        }
        Some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_that_may_contain_secrets_are_not_saved() {
        assert!(can_save("count(//order);"));
        for statement in [" 'hidden';", "<user Password='a'/>;", "'pxk_a_b';", "crypto:hmac('a', 'key', 'sha256');"] {
            assert!(!can_save(statement), "{statement}");
        }
    }

    #[test]
    fn control_characters_and_huge_statements_are_not_recalled() {
        assert!(can_recall("1,\n\t2;"));
        assert!(!can_recall("'\u{1b}[2J';") && !can_recall(&"1".repeat(HISTORY_ENTRY_BYTES_MAX + 1)));
    }
}
