//! The checks that a container or a query can leave out.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The advice in a violation of [`Check::MissingId`].
pub(crate) const MISSING_ID_ADVICE: &str = "; if it is in another document, ignore the check missing-id";

/// A check that does not suit every collection of documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Check {
    /// IDs are unique within a document.
    DuplicateId,
    /// The Schematron rules in a RELAX NG schema hold.
    EmbeddedRules,
    /// References to IDs have a target in the same document.
    MissingId,
}

impl Check {
    const ALL: [Self; 3] = [Self::DuplicateId, Self::EmbeddedRules, Self::MissingId];

    /// The name by which users know it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::DuplicateId => "duplicate-id",
            Self::EmbeddedRules => "embedded-rules",
            Self::MissingId => "missing-id",
        }
    }

    /// The checks with these names. Error: which name is unknown, and what to use instead.
    pub fn named<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<BTreeSet<Self>, String> {
        let find = |name: &str| {
            Self::ALL.into_iter().find(|check| check.name() == name).ok_or_else(|| {
                let known = Self::ALL.map(Self::name).join(", ");
                format!("{} is not a check that can be ignored; use {known}", phoenixmldb_xdm::error::quoted(name))
            })
        };
        names.into_iter().map(find).collect()
    }
}

/// The checks of IDs that a validation leaves out.
#[derive(Clone, Copy, Default)]
pub(crate) struct IgnoredIds {
    pub(crate) duplicates: bool,
    pub(crate) missing: bool,
}

impl IgnoredIds {
    pub(crate) fn of(ignored: &BTreeSet<Check>) -> Self {
        Self { duplicates: ignored.contains(&Check::DuplicateId), missing: ignored.contains(&Check::MissingId) }
    }

    /// Whether violations with this code are left out, in whichever language.
    pub(crate) fn covers(self, code: &str) -> bool {
        match code {
            "duplicate-id" | "cvc-id.2" => self.duplicates,
            "missing-id" | "cvc-id.1" => self.missing,
            _ => false,
        }
    }
}
