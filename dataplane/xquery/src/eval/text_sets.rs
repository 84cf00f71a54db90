//! Hashes long sequences of texts that `=` compares with again and again, as in `order[@id = $ids]`.

use crate::compile::plan::SharedCollation;
use crate::limits::{HASHED_ITEMS_MIN, HASHED_SEQUENCES_MAX};
use hashbrown::HashSet;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::{Sequence, Str};
use std::collections::VecDeque;
use std::sync::Arc;

enum Texts {
    /// Seen once. Hashing pays off only if the sequence comes again.
    NotHashed,
    Hashed(Arc<HashSet<Str>>),
    /// The sequence has a value that is not compared as text.
    Mixed,
}

/// The sequences that were compared with most recently.
#[derive(Default)]
pub(super) struct TextSets(VecDeque<(Sequence, Texts)>);

impl TextSets {
    /// The texts of a sequence, if a comparison with them can be answered by a lookup.
    pub(super) fn of(
        &mut self,
        op: compare::Op,
        values: &Sequence,
        collation: &SharedCollation,
    ) -> Option<Arc<HashSet<Str>>> {
        let is_listed = matches!(values, Sequence::Many(_) | Sequence::Nodes(..));
        if !is_listed || values.len() < HASHED_ITEMS_MIN || op != compare::Op::Eq || collation.is_some() {
            return None;
        }
        let Some((_, texts)) = self.0.iter_mut().find(|(known, _)| known.is_same(values)) else {
            self.0.truncate(HASHED_SEQUENCES_MAX - 1);
            self.0.push_front((values.clone(), Texts::NotHashed));
            return None;
        };
        if matches!(texts, Texts::NotHashed) {
            let atomized = values.atomize().ok();
            let hashed = atomized.and_then(|values| values.iter().map(|value| value.as_text().cloned()).collect());
            *texts = hashed.map_or(Texts::Mixed, |hashed| Texts::Hashed(Arc::new(hashed)));
        }
        match texts {
            Texts::Hashed(hashed) => Some(hashed.clone()),
            Texts::NotHashed | Texts::Mixed => None,
        }
    }
}
