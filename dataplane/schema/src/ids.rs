//! Checks that the IDs of a document are unique, and that its references have a target.

use crate::findings::Finding;
use hashbrown::{HashMap, HashSet};

#[derive(Default)]
pub(crate) struct Ids {
    defined: HashSet<String>,
    /// The first reference to each ID that has not occurred yet.
    dangling: HashMap<String, Finding>,
}

impl Ids {
    /// Returns whether the ID is new.
    pub(crate) fn define(&mut self, id: &str) -> bool {
        self.dangling.remove(id);
        self.defined.insert(id.to_owned())
    }

    pub(crate) fn is_known(&self, id: &str) -> bool {
        self.defined.contains(id) || self.dangling.contains_key(id)
    }

    /// Keeps a finding until the ID is defined.
    pub(crate) fn expect(&mut self, id: &str, finding: Finding) {
        self.dangling.insert(id.to_owned(), finding);
    }

    /// Sorted by element, so that the report is reproducible.
    pub(crate) fn into_dangling(self) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.dangling.into_values());
        findings.sort_by(|one, other| (one.element, &one.reason).cmp(&(other.element, &other.reason)));
        findings
    }
}
