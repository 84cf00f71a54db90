//! Reads lines from the terminal without losing any input, and removes the waiting input on request.
//!
//! Input waits in three places: the buffer of the line editor, the kernel's queue, and whatever feeds the terminal.

use super::completion::{Completions, complete};
use super::limits::{INPUT_WAIT_DS, PASTE_PAUSE_DS, PLAIN_LINE_BYTES_MAX, STATEMENT_BYTES_MAX};
use phoenixmldb_status::format::is_obeyed;
use rustix::io::{ioctl_fionbio, ioctl_fionread, read, retry_on_intr};
use rustix::stdio::{dup2_stdout, stdin, stdout};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, Editor};
use std::cell::Cell;
use std::fs::File;
use std::io::{self, ErrorKind, Write};

/// The values of `TERM` for which rustyline does not edit. It would read such a terminal without noticing Ctrl-C.
const PLAIN_TERMINALS: [&str; 3] = ["dumb", "cons25", "emacs"];

#[derive(Default)]
struct Helper {
    containers: Vec<String>,
    /// Whether the editor has read anything but whitespace.
    has_text: Cell<bool>,
}

impl rustyline::completion::Completer for Helper {
    type Candidate = String;

    fn complete(&self, line: &str, pos: usize, _: &rustyline::Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let Completions { start, candidates } = complete(&line[..pos], &self.containers);
        Ok((start, candidates))
    }
}

impl rustyline::hint::Hinter for Helper {
    type Hint = String;

    // The editor calls this after every change. Nothing else shows a line that has not ended.
    fn hint(&self, line: &str, _: usize, _: &rustyline::Context<'_>) -> Option<String> {
        self.has_text.set(self.has_text.get() || !line.trim().is_empty());
        None
    }
}

impl rustyline::highlight::Highlighter for Helper {}

impl rustyline::validate::Validator for Helper {}

impl rustyline::Helper for Helper {}

/// What the user has done at a prompt.
pub(super) enum Typed {
    /// One line, or all lines of a bracketed paste.
    Text(String),
    Interrupt,
    End,
    NotUtf8,
    /// A line that the terminal may have cut off.
    TooLong,
}

/// Input that was ahead of the prompt.
pub(super) enum Waiting {
    /// No input is waiting, or only whitespace is.
    Nothing,
    /// Whole lines without editing keys, none of which the editor had read.
    Lines(String),
    Other,
}

/// The terminal on standard input. Dropping it restores the terminal's modes.
pub(super) struct Input {
    editor: Editor<Helper, FileHistory>,
    /// Receives the prompts, which thereby stay out of redirected results.
    screen: File,
    is_plain: bool,
    original: Termios,
}

/// Runs `work` with standard output redirected to `target`, because the editor writes nowhere else.
fn with_stdout<T>(target: &File, work: impl FnOnce() -> T) -> io::Result<T> {
    let results = stdout().try_clone_to_owned()?;
    dup2_stdout(target)?;
    let result = work();
    dup2_stdout(results)?;
    Ok(result)
}

fn set_modes(modes: &Termios) -> io::Result<()> {
    Ok(tcsetattr(stdin(), OptionalActions::Now, modes)?)
}

/// Whether the kernel holds input that has not been read.
pub(super) fn has_queued() -> bool {
    ioctl_fionread(stdin()).is_ok_and(|bytes| bytes > 0)
}

impl Input {
    pub(super) fn new(history: FileHistory) -> Result<Self, ReadlineError> {
        let name = std::env::var("TERM").unwrap_or_default();
        let is_plain = PLAIN_TERMINALS.iter().any(|plain| name.eq_ignore_ascii_case(plain));
        let screen = File::options().write(true).open("/dev/tty");
        let screen = screen.or_else(|_| stdout().try_clone_to_owned().map(File::from))?;
        let config = Config::builder().completion_type(CompletionType::List).build();
        let editor = with_stdout(&screen, || Editor::with_history(config, history))??;
        Ok(Self { editor, screen, is_plain, original: tcgetattr(stdin()).map_err(io::Error::from)? })
    }

    /// Adds a statement to those that the editor recalls. Returns false if it repeats the last one.
    pub(super) fn add_history(&mut self, statement: &str) -> bool {
        matches!(self.editor.add_history_entry(statement), Ok(true))
    }

    /// Modes in which the kernel passes input on as it is. A read returns after `bytes` bytes, or `wait_ds` without any.
    fn unedited(&self, bytes: u8, wait_ds: u8) -> Termios {
        let mut modes = self.original.clone();
        modes.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        modes.special_codes[SpecialCodeIndex::VMIN] = bytes;
        modes.special_codes[SpecialCodeIndex::VTIME] = wait_ds;
        modes
    }

    /// Prompts, and blocks the thread until there is a line. Tab completes the names in `containers`.
    pub(super) fn read(&mut self, prompt: &str, containers: &[String]) -> Result<Typed, ReadlineError> {
        if self.is_plain {
            let typed = self.read_plain(prompt);
            set_modes(&self.original)?;
            return Ok(typed?);
        }
        // The editor returns to these modes. In the original ones, the kernel would cut off long lines that arrive while
        // a statement runs.
        set_modes(&self.unedited(1, 0))?;
        self.editor.set_helper(Some(Helper { containers: containers.to_vec(), ..Helper::default() }));
        match with_stdout(&self.screen, || self.editor.readline(prompt))? {
            Ok(text) => Ok(Typed::Text(text)),
            Err(ReadlineError::Interrupted) => Ok(Typed::Interrupt),
            Err(ReadlineError::Eof) => Ok(Typed::End),
            Err(ReadlineError::Io(error)) if error.kind() == ErrorKind::InvalidData => Ok(Typed::NotUtf8),
            Err(error) => Err(error),
        }
    }

    /// Reads a line that the kernel has edited. Ctrl-C ends the line instead of raising a signal, so that it keeps its
    /// place in the input.
    fn read_plain(&mut self, prompt: &str) -> io::Result<Typed> {
        let mut modes = self.original.clone();
        let interrupt = modes.special_codes[SpecialCodeIndex::VINTR];
        modes.special_codes[SpecialCodeIndex::VEOL] = interrupt;
        modes.special_codes[SpecialCodeIndex::VINTR] = 0;
        set_modes(&modes)?;
        self.screen.write_all(prompt.as_bytes())?;
        let mut buffer = [0; PLAIN_LINE_BYTES_MAX + 1];
        let length = retry_on_intr(|| read(stdin(), &mut buffer))?;
        let line = match &buffer[..length] {
            [] => return Ok(Typed::End),
            [.., last] if *last == interrupt => return self.screen.write_all(b"\n").map(|()| Typed::Interrupt),
            [line @ .., b'\n'] | line => line,
        };
        if line.len() >= PLAIN_LINE_BYTES_MAX {
            return Ok(Typed::TooLong);
        }
        Ok(std::str::from_utf8(line).map_or(Typed::NotUtf8, |text| Typed::Text(text.to_owned())))
    }

    /// Removes all input until it pauses.
    pub(super) fn take_waiting(&mut self) -> io::Result<Waiting> {
        // The kernel's queue comes first, because the editor would read it together with its own buffer.
        let queued = self.take_queued(INPUT_WAIT_DS)?;
        if !self.is_plain && self.discard_read_ahead()? {
            self.take_queued(PASTE_PAUSE_DS)?;
            return Ok(Waiting::Other);
        }
        let is_whole = queued.len() < STATEMENT_BYTES_MAX;
        Ok(match String::from_utf8(queued).map(|text| text.replace('\r', "\n")) {
            Ok(text) if is_whole && text.trim().is_empty() => Waiting::Nothing,
            Ok(text) if is_whole && text.ends_with('\n') && !text.contains(is_obeyed) => Waiting::Lines(text),
            Ok(_) | Err(_) => Waiting::Other,
        })
    }

    /// Reads the input that begins within `wait_ds` until it pauses, and returns about as much as a statement may have.
    fn take_queued(&self, mut wait_ds: u8) -> io::Result<Vec<u8>> {
        let before = tcgetattr(stdin())?;
        let mut queued = Vec::new();
        let mut buffer = [0; 4096];
        loop {
            set_modes(&self.unedited(0, wait_ds))?;
            let length = retry_on_intr(|| read(stdin(), &mut buffer))?;
            if length == 0 {
                return set_modes(&before).map(|()| queued);
            }
            if queued.len() < STATEMENT_BYTES_MAX {
                queued.extend_from_slice(&buffer[..length]);
            }
            wait_ds = PASTE_PAUSE_DS;
        }
    }

    /// The editor gives no access to its buffer. So it reads lines, without output, until it would have to wait; after
    /// any error its buffer is empty.
    fn discard_read_ahead(&mut self) -> io::Result<bool> {
        let nowhere = File::options().write(true).open("/dev/null")?;
        self.editor.set_helper(Some(Helper::default()));
        ioctl_fionbio(stdin(), true)?;
        let emptied = with_stdout(&nowhere, || while self.editor.readline("").is_ok() {});
        ioctl_fionbio(stdin(), false)?;
        emptied.map(|()| self.editor.helper().is_some_and(|helper| helper.has_text.get()))
    }
}

impl Drop for Input {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        drop(set_modes(&self.original));
    }
}
