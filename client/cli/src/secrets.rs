//! Passwords and keys: from a file, from standard input, from a variable, or typed at a prompt. Never from the command
//! line, which every user of the machine can read, and which shells remember.

use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_usage::read_secret;
use std::io::IsTerminal;
use std::path::Path;

/// Reads a secret from a file; `-` stands for standard input. `flag` is what named the file, for errors.
pub(crate) fn read(flag: &str, path: &Path) -> Result<String, CliError> {
    let line = if path == Path::new("-") {
        read_secret(std::io::stdin().lock())
    } else {
        fs_err::File::open(path).and_then(read_secret)
    };
    let line = line.map_err(|error| {
        CliError::usage(format!("{flag}: {error}")).next("specify a file that contains only the secret")
    })?;
    line.ok_or_else(|| {
        let why = format!("{flag}: {} must contain exactly one line of text", path.display());
        CliError::usage(why).next("printf '%s' 'the secret' > FILE")
    })
}

impl Global {
    /// Has somebody type a secret, which the terminal does not show.
    pub(crate) fn ask(&self, prompt: &str) -> Result<String, CliError> {
        self.ask_for("--secret-file", prompt)
    }

    /// The same, where `flag` would name a file with it.
    pub(crate) fn ask_for(&self, flag: &str, prompt: &str) -> Result<String, CliError> {
        if self.no_input || !std::io::stdin().is_terminal() {
            let why = "cannot prompt for a password without a terminal";
            return Err(
                CliError::new(Exit::Refused, why).next(format!("specify a file, or - for standard input: {flag} FILE"))
            );
        }
        rpassword::prompt_password(prompt).map_err(|error| CliError::io(&error))
    }

    /// A new password: from a file, or typed twice.
    pub(crate) fn new_password(&self, file: Option<&Path>) -> Result<String, CliError> {
        self.new_secret("password", "--password-file", file)
    }

    /// A new secret of some kind: from the file that `flag` has named, or typed twice.
    pub(crate) fn new_secret(&self, kind: &str, flag: &str, file: Option<&Path>) -> Result<String, CliError> {
        if let Some(file) = file {
            return read(flag, file);
        }
        let typed = self.ask_for(flag, &format!("New {kind}: "))?;
        match self.ask_for(flag, "Repeat to confirm: ")? == typed {
            true => Ok(typed),
            false => Err(CliError::new(Exit::Refused, "the two entries do not match").next("try again")),
        }
    }
}
