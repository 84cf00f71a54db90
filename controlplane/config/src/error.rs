//! A value of the configuration that breaks a rule.

/// A value that breaks a rule. The program ends with exit code 2.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{what}: {rule}")]
pub struct ConfigError {
    /// The flag, or the path in the file.
    pub what: String,
    /// The rule, with the value.
    pub rule: String,
}

pub(crate) fn wrong(what: impl Into<String>, rule: impl std::fmt::Display) -> ConfigError {
    ConfigError { what: what.into(), rule: rule.to_string() }
}
