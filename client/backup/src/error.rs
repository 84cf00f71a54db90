//! Why an archive cannot be written, or is refused.

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file itself fails: the disk is full, say.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    #[error("it is no backup: {0}")]
    NotBackup(String),
    #[error("the file is compressed")]
    Compressed(&'static str),
    #[error("the archive is cut short: {0}")]
    CutShort(String),
    #[error("it has format {format}, of release {release}; this program reads format {known}")]
    Newer { format: u32, release: String, known: u32 },
    #[error("{entry} is damaged: {why}")]
    Damaged { entry: String, why: String },
    #[error("it has only what has changed since the backup of {time}, and {why}")]
    Base { time: String, why: &'static str },
    #[error("the cluster has listed document {name} after {last}, which is not the order of names")]
    Order { name: String, last: String },
    #[error("the passphrase is not that of the backup")]
    Passphrase,
    #[error("{entry} does not belong into a backup: {why}")]
    Foreign { entry: String, why: String },
}

impl BackupError {
    /// What the user can do next.
    #[must_use]
    pub const fn help(&self) -> &'static str {
        match self {
            Self::Io(_) => "check the path, its owner and the space on its disk",
            Self::NotBackup(_) => "name a file that phoenixmldb-cluster backup has written",
            Self::Compressed(next) => next,
            Self::CutShort(_) => "copy it again from where it was written, or take another one",
            Self::Newer { .. } => "use phoenixmldb-cluster of that release, or of a later one",
            Self::Damaged { .. } => "copy it again from where it was written, or take another one",
            Self::Base { .. } => "name the backup of that time: --base FILE",
            Self::Order { .. } => "this is a fault of the database: please report it",
            Self::Passphrase => {
                "give the one that the backup was taken with; the documents need none: leave out --with-secrets"
            }
            Self::Foreign { .. } => "somebody has changed the archive: take the one that backup has written",
        }
    }

    pub(crate) fn damaged(entry: &str, why: impl ToString) -> Self {
        Self::Damaged { entry: entry.to_owned(), why: why.to_string() }
    }

    pub(crate) fn foreign(entry: &str, why: impl ToString) -> Self {
        Self::Foreign { entry: entry.to_owned(), why: why.to_string() }
    }
}
