//! The level, format and destination of a node's log.

use std::path::PathBuf;

/// What a node logs, and where.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogConfig {
    /// A level, optionally followed by `module=level` pairs.
    pub level: String,
    /// A file that receives the log in addition to standard error.
    pub file: Option<PathBuf>,
    pub format: LogFormat,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, clap::ValueEnum)]
pub enum LogFormat {
    #[default]
    Text,
    Json,
}

impl LogFormat {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        <Self as clap::ValueEnum>::from_str(text, true).map_err(|_| format!("{text:?} is not text or json"))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
        }
    }
}

/// Reads a level by its name in the original product, or else a filter as that of `--log`.
pub(crate) fn log_level(text: &str) -> Result<String, String> {
    match text.to_lowercase().as_str() {
        "information" => Ok("info".to_owned()),
        "warning" => Ok("warn".to_owned()),
        "critical" => Ok("error".to_owned()),
        "none" => Ok("off".to_owned()),
        _ => log_filter(text),
    }
}

/// Checks a filter of the log. A mistyped level would count as the name of a part of the program, and hide everything
/// else.
pub(crate) fn log_filter(text: &str) -> Result<String, String> {
    let levels = ["error", "warn", "info", "debug", "trace", "off"];
    let is_level = |word: &str| levels.contains(&word.to_lowercase().as_str());
    let wrong = text.split(',').map(str::trim).find(|part| !is_level(part.rsplit('=').next().unwrap_or_default()));
    match wrong {
        Some(part) => Err(format!(
            "{part:?} is not a level ({}) or a module=level pair such as phoenixmldb_raft=debug",
            levels.join(", ")
        )),
        None => Ok(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_filter_with_a_mistyped_level_is_refused() {
        for good in ["info", "DEBUG", "warn,phoenixmldb_raft=trace", "phoenixmldb_raft::rpc=off"] {
            assert_eq!(log_filter(good).as_deref(), Ok(good));
        }
        for bad in ["", "inof", "phoenixmldb_raft", "info,", "a=b"] {
            assert!(log_filter(bad).unwrap_err().contains("is not a level"), "{bad:?}");
        }
        let levels = ["Debug", "Information", "Warning", "Critical", "None"].map(|level| log_level(level).unwrap());
        assert_eq!(levels, ["Debug", "info", "warn", "error", "off"]);
        assert!(log_level("Informative").is_err());
    }
}
