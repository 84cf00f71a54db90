//! The errors that end the dashboard.

use phoenixmldb_client::ClientError;

#[derive(Debug, thiserror::Error)]
pub enum TuiError {
    /// The cluster does not answer. Only modes that print one snapshot end with this error; all others try again.
    #[error("{0}")]
    Client(#[from] ClientError),
    #[error("terminal: {0}")]
    Terminal(std::io::Error),
    /// Standard output cannot be written.
    #[error("output: {0}")]
    Output(std::io::Error),
    /// A file cannot be read or written. The error names the file.
    #[error("{0}")]
    File(std::io::Error),
    /// A line of a recording is invalid.
    #[error("{file}, line {line}: {why}")]
    Recording { file: String, line: usize, why: String },
}

impl TuiError {
    /// What to type next.
    #[must_use]
    pub fn next(&self) -> &'static str {
        match self {
            Self::Client(_) => "specify a running node with --endpoint host:5432 or PHOENIXMLDB_ENDPOINTS",
            Self::Terminal(_) => "add --once to print one frame as text, or use --json",
            Self::Output(_) | Self::File(_) => "check the path, its permissions and the free space on its disk",
            Self::Recording { .. } => "specify a file created by --record",
        }
    }
}
