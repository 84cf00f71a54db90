//! Why an archive cannot be written, or is refused.

use crate::input::ReadFailure;
use std::io;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file itself fails: the disk is full, say.
    #[error("{0}")]
    Io(#[source] io::Error),
    #[error("not a backup: {0}")]
    NotBackup(String),
    #[error("the file is compressed")]
    Compressed(&'static str),
    #[error("the archive is truncated: {0}")]
    CutShort(String),
    #[error("the backup has format {format}, from release {release}; this binary supports format {known}")]
    Newer { format: u32, release: String, known: u32 },
    #[error("{entry} is corrupt: {why}")]
    Damaged { entry: String, why: String },
    #[error("the backup is incremental to the backup of {time}, and {why}")]
    Base { time: String, why: &'static str },
    #[error("the cluster listed document {name} after {last}, out of name order")]
    Order { name: String, last: String },
    #[error("wrong passphrase for this backup")]
    Passphrase,
    #[error("unexpected entry {entry} in the backup: {why}")]
    Foreign { entry: String, why: String },
    #[error("the backup is encrypted")]
    Encrypted,
    #[error("the file is in the armored form of age")]
    Armored,
    #[error("the backup is encrypted to another key")]
    WrongKey,
    #[error("{0}")]
    PublicKey(String),
    #[error("it does not consist of unencrypted secret keys of age")]
    SecretKey,
}

impl From<io::Error> for BackupError {
    fn from(error: io::Error) -> Self {
        Self::unless_unreadable(error, Self::Io)
    }
}

impl BackupError {
    /// What the user can do next.
    #[must_use]
    pub const fn help(&self) -> &'static str {
        match self {
            Self::Io(_) => "check the path, its permissions and the free space on its disk",
            Self::NotBackup(_) => "specify a file created by phoenixmldb-cluster backup",
            Self::Compressed(next) => next,
            Self::CutShort(_) => "copy the file again from its source, or use another backup",
            Self::Newer { .. } => "use phoenixmldb-cluster from that release or a later one",
            Self::Damaged { .. } => "copy the file again from its source, or use another backup",
            Self::Base { .. } => "specify the base backup with --base FILE, or name the repository instead of the file",
            Self::Encrypted => "specify the file with its secret key: --identity FILE",
            Self::Armored => "decrypt it first: age --decrypt",
            Self::WrongKey => "pass the identity file whose public key was given to --encrypt-to",
            Self::PublicKey(_) => {
                "pass a key that begins with age1; to create one: phoenixmldb-cluster backup keygen FILE"
            }
            Self::SecretKey => {
                "pass a file from backup keygen or age-keygen, with a line that begins with AGE-SECRET-KEY-"
            }
            Self::Order { .. } => "this is a bug in the database; please report it",
            Self::Passphrase => {
                "use the passphrase the backup was created with, or replace --with-secrets by --data-only to restore only the containers"
            }
            Self::Foreign { .. } => "the archive has been modified; use the original backup file",
        }
    }

    /// The failure of the input if that has caused the error, and otherwise what `invalid` makes of it.
    pub(crate) fn unless_unreadable(error: io::Error, invalid: impl FnOnce(io::Error) -> Self) -> Self {
        match error.downcast::<ReadFailure>() {
            Ok(ReadFailure::Storage(error)) => Self::Io(error),
            Ok(failure @ ReadFailure::Decryption) => Self::damaged("the archive", failure),
            Err(error) => invalid(error),
        }
    }

    pub(crate) fn damaged(entry: &str, why: impl ToString) -> Self {
        Self::Damaged { entry: entry.to_owned(), why: why.to_string() }
    }

    pub(crate) fn foreign(entry: &str, why: impl ToString) -> Self {
        Self::Foreign { entry: entry.to_owned(), why: why.to_string() }
    }
}

/// The reason in [`BackupError::CutShort`] if nothing of an archive is there.
pub const EMPTY_FILE: &str = "the file is empty";
