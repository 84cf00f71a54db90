//! Asks before an action that cannot be undone. The operator types a name, because a `y` is typed too quickly.

use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::complain;
use std::io::IsTerminal;

impl Global {
    /// The line that the operator types after a question. `None`: nobody can be asked.
    pub(crate) fn answer(&self, question: &str) -> Result<Option<String>, CliError> {
        if !self.can_ask() {
            return Ok(None);
        }
        complain(question);
        let mut typed = String::new();
        std::io::stdin().read_line(&mut typed).map_err(|error| CliError::io(&error))?;
        Ok(Some(typed))
    }

    pub(crate) fn can_ask(&self) -> bool {
        !self.no_input && std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
    }

    /// Has the operator type `name`, the name of a `thing`. With `--yes` nothing is asked.
    ///
    /// Error: something else was typed, or nobody can be asked, because of `--no-input` or without a terminal.
    pub(crate) fn confirm(&self, thing: &str, name: &str, consequence: &str) -> Result<(), CliError> {
        if self.yes {
            return Ok(());
        }
        let next = "add --yes to confirm";
        let Some(typed) = self.answer(&format!("This {consequence}. Type the name of the {thing} to continue: "))?
        else {
            let why = format!("this {consequence}, and needs confirmation");
            return Err(CliError::new(Exit::Refused, why).next(next));
        };
        if typed.trim() == name {
            return Ok(());
        }
        Err(CliError::new(Exit::Refused, format!("{:?} does not match {name:?}", typed.trim())).next(next))
    }
}
