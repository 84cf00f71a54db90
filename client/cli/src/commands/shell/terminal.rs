//! The shell at a terminal: runs statements as they are typed, and stops at a failure or Ctrl-C.

use super::history::{self, HistoryFile};
use super::input::{Input, Typed, Waiting, has_queued};
use super::limits::PLAIN_LINE_BYTES_MAX;
use super::session::Session;
use super::statements::{Statement, Statements};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{complain, report};
use phoenixmldb_client::Code;
use rustyline::error::ReadlineError;
use tokio::signal::unix::{SignalKind, signal};

struct Terminal {
    input: Input,
    file: Option<HistoryFile>,
    statements: Statements,
}

/// Why the waiting input must not run: it may depend on a statement that has not succeeded.
enum Stop {
    /// A statement has failed, and reported its error.
    Failure {
        /// More text was entered together with the statement.
        has_rest: bool,
        /// Further input had arrived before the statement began, as in a paste.
        was_queued: bool,
    },
    Interrupt,
    Unreadable(CliError),
}

fn unusable(error: impl std::fmt::Display) -> CliError {
    CliError::new(Exit::Failed, format!("the terminal is not usable: {error}")).next("pipe the statements in instead")
}

impl Terminal {
    fn new(has_history_file: bool) -> Result<Self, ReadlineError> {
        let mut recalled = history::empty()?;
        let file = if has_history_file { HistoryFile::open(&mut recalled) } else { None };
        Ok(Self { input: Input::new(recalled)?, file, statements: Statements::default() })
    }

    fn remember(&mut self, statement: &Statement) {
        let text = match statement {
            Statement::Query(text) => format!("{text};"),
            Statement::Command(line) => line.clone(),
            Statement::Unterminated => return,
        };
        if history::can_recall(&text) && self.input.add_history(&text) {
            self.file = self.file.take().and_then(|file| file.with(&text));
        }
    }

    /// Runs what was typed or pasted, up to its first failure.
    async fn enter(&mut self, typed: &str, session: &mut Session) -> Result<(), Stop> {
        let mut lines = typed.split('\n');
        while let Some(line) = lines.next() {
            self.statements.push(line).map_err(Stop::Unreadable)?;
            while let Some(statement) = self.statements.pop() {
                // A new listener, because an earlier Ctrl-C is not meant for this statement.
                let mut interrupt = signal(SignalKind::interrupt()).map_err(unusable).map_err(Stop::Unreadable)?;
                self.remember(&statement);
                let was_queued = has_queued();
                let ended = tokio::select! {
                    biased;
                    _ = interrupt.recv() => None,
                    exit = Box::pin(session.execute(statement)) => Some(exit),
                };
                match ended {
                    Some(_) if session.has_quit => return Ok(()),
                    Some(Exit::Ok) => {}
                    Some(_) => {
                        let has_rest = self.statements.has_text() || lines.any(|line| !line.trim().is_empty());
                        return Err(Stop::Failure { has_rest, was_queued });
                    }
                    None => {
                        // Ends the line of a result that was being printed.
                        report("");
                        return Err(Stop::Interrupt);
                    }
                }
            }
        }
        Ok(())
    }

    /// Makes these lines the pending statement, unless they complete one.
    fn keep_unfinished(&mut self, lines: &str) -> bool {
        if !lines.lines().all(|line| self.statements.push(line).is_ok() && self.statements.pop().is_none()) {
            self.statements.clear();
        }
        self.statements.is_pending()
    }

    /// Discards everything that has been entered and has not run, and says so. The exception is a statement that the
    /// user has begun to type meanwhile: it cannot run before they end it, and its remainder must not run alone.
    async fn stop(&mut self, stop: Stop, session: &mut Session) -> Result<(), CliError> {
        self.statements.clear();
        let waiting = self.input.take_waiting().map_err(unusable)?;
        // In the last two cases, the kernel or the editor has already dropped input, without telling how much.
        match stop {
            Stop::Failure { has_rest, was_queued } => match waiting {
                Waiting::Nothing if !has_rest => {}
                Waiting::Lines(lines) if !has_rest && !was_queued && self.keep_unfinished(&lines) => {
                    complain(&format!("continue this unfinished statement, or press Ctrl-C to discard it:\n{lines}"));
                }
                Waiting::Nothing | Waiting::Lines(_) | Waiting::Other => {
                    report("the input after the failed statement was discarded, and has not run");
                }
            },
            Stop::Interrupt => {
                report("canceled; any waiting input was discarded, and has not run");
                session.recover().await;
            }
            Stop::Unreadable(error) => {
                complain(&error.lines("read the statement"));
                report("the statement and any waiting input were discarded, and have not run");
            }
        }
        Ok(())
    }
}

pub(super) async fn run(session: &mut Session, has_history_file: bool) -> Result<Exit, CliError> {
    // A wrong address or password should not wait for the first query. A degraded cluster may still answer some.
    if let Err(error) = session.load_containers().await
        && matches!(error.code(), None | Some(Code::Unauthenticated | Code::TlsRequired))
    {
        return Err(error.into());
    }
    let mut terminal = Terminal::new(has_history_file).map_err(unusable)?;
    // Once there is a listener, Ctrl-C no longer ends the process, which would leave the terminal without an echo.
    drop(signal(SignalKind::interrupt()).map_err(unusable)?);
    session.out.note("End a query with a semicolon. Type \\help for help, and \\quit to exit.");
    while !session.has_quit {
        let prompt = session.prompt(terminal.statements.is_pending());
        // This blocks only the main thread. The connections live on the runtime's workers.
        let entered = match terminal.input.read(&prompt, &session.containers).map_err(unusable)? {
            Typed::Text(typed) => terminal.enter(&typed, session).await,
            Typed::Interrupt => Err(Stop::Interrupt),
            Typed::End => break,
            Typed::NotUtf8 => Err(Stop::Unreadable(
                CliError::usage("the input is not UTF-8").next("set the terminal's encoding to UTF-8"),
            )),
            Typed::TooLong => Err(Stop::Unreadable(
                CliError::usage(format!("this terminal cuts off lines at {PLAIN_LINE_BYTES_MAX} bytes"))
                    .next("divide the line, or pipe the statement in"),
            )),
        };
        if let Err(stop) = entered {
            terminal.stop(stop, session).await?;
        }
    }
    Ok(Exit::Ok)
}
