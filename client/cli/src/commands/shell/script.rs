//! The shell without a terminal: runs the statements of standard input as they arrive, and stops at the first failure.

use super::limits::STATEMENT_BYTES_MAX;
use super::session::Session;
use super::statements::{Statements, too_long};
use crate::commands::backup::interruption::unless_interrupted;
use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_xdm::input::TextReader;
use std::io::{BufRead, BufReader, Read, Stdin};

/// Standard input as UTF-8. It is opened by the first read, which waits for the bytes that show its encoding.
type Input = Option<TextReader<BufReader<Stdin>>>;

/// The next line with its line end; empty at the end of the input.
async fn read_line(input: &mut Input) -> Result<Vec<u8>, CliError> {
    let opened = input.take();
    // On another thread, so that a signal is noticed while the input is silent.
    let read = tokio::task::spawn_blocking(|| {
        let mut text = opened.map_or_else(|| TextReader::new(BufReader::new(std::io::stdin()), None), Ok)?;
        let mut line = Vec::new();
        text.by_ref().take(STATEMENT_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line).map(|_| (text, line))
    });
    let (text, line) = read.await.map_err(std::io::Error::other).flatten().map_err(|error| CliError::io(&error))?;
    *input = Some(text);
    if line.len() > STATEMENT_BYTES_MAX { Err(too_long()) } else { Ok(line) }
}

async fn run_lines(session: &mut Session) -> Result<Exit, CliError> {
    let mut statements = Statements::default();
    let (mut input, mut number) = (None, 0_u64);
    loop {
        let bytes = read_line(&mut input).await?;
        if bytes.is_empty() {
            statements.end();
        } else {
            number += 1;
            let line = std::str::from_utf8(&bytes)
                .map_err(|_| CliError::usage(format!("line {number} is not UTF-8")).next("save the input as UTF-8"))?;
            statements.push(line.trim_end_matches(['\r', '\n']))?;
        }
        while let Some(statement) = statements.pop() {
            let exit = Box::pin(session.execute(statement)).await;
            if exit != Exit::Ok {
                session.out.note(&format!("stopped at line {number} of the input"));
            }
            if exit != Exit::Ok || session.has_quit {
                return Ok(exit);
            }
        }
        if bytes.is_empty() {
            return Ok(Exit::Ok);
        }
    }
}

pub(super) async fn run(session: &mut Session) -> Result<Exit, CliError> {
    match unless_interrupted(Box::pin(run_lines(session))).await {
        Err(error) if error.exit == Exit::Interrupted => {
            session.recover().await;
            Err(error.next("check which statements took effect before you repeat them"))
        }
        ended => ended,
    }
}
