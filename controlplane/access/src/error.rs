//! Why a role, a grant or a name is refused, and why a call is.

use crate::permission::{Permission, Permissions};
use std::fmt;

/// A user, a role or a grant is not valid.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AccessError {
    #[error(
        "{0:?} is not a valid user or role name: use 1 to 128 bytes of letters, digits, '.', '-', '_', '@' and \
         '+', starting with a letter or digit"
    )]
    Name(String),
    #[error(
        "{name:?} in {grant:?} is not a permission; valid permissions: {}",
        Permission::ALL.map(Permission::name).join(", ")
    )]
    UnknownPermission { name: String, grant: String },
    #[error("{0:?} is not a container name or a name prefix followed by *")]
    Pattern(String),
    #[error(
        "{permission} applies to the whole cluster and cannot be limited to {pattern:?}: grant it without a \
         container"
    )]
    WholeCluster { permission: &'static str, pattern: String },
    #[error("{0:?} is not a valid grant on endpoints: use call, call:NAME or call:PREFIX*, without other permissions")]
    Call(String),
    #[error("{grant:?} is not a valid grant: {rule}")]
    Label { grant: String, rule: &'static str },
    #[error("the password is {bytes} bytes long; it must be {min} to {max} bytes")]
    PasswordLength { bytes: usize, min: usize, max: usize },
    #[error("the password could not be hashed: {0}")]
    Hash(String),
}

/// A caller lacks a permission.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub struct Denied {
    /// The caller, as messages show it.
    pub who: String,
    /// What the caller lacks.
    pub needed: Permissions,
    /// `None`: it is about the whole cluster.
    pub container: Option<String>,
}

impl Denied {
    /// The grant that is missing, as `role set` takes it.
    #[must_use]
    pub fn grant(&self) -> String {
        match &self.container {
            Some(container) => format!("{}:{container}", self.needed),
            None => self.needed.to_string(),
        }
    }

    /// What to do next. It offers no `role set` command, because that would replace all other grants of the role.
    #[must_use]
    pub fn help(&self) -> String {
        format!(
            "ask an administrator for a role that grants {}; to list your permissions: phoenixmldb-cluster whoami",
            self.grant()
        )
    }
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "permission denied: {} needs {}", self.who, self.grant())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_suggests_no_command_that_replaces_grants() {
        let needed = Permissions::of(&[Permission::Put]);
        let help = Denied { who: "bob".to_owned(), needed, container: Some("orders".to_owned()) }.help();
        assert!(help.contains("put:orders") && !help.contains(" set "), "{help}");
    }
}
