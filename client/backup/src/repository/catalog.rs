//! The archives of a repository: which ones a restore needs, what the next backup builds on, and which may be deleted.

use super::name::{Name, parse_record, record_file};
use super::record::Record;
use crate::limits::{CHAIN_BACKUPS_MAX, FULL_BACKUPS_MIN};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stored {
    pub name: Name,
    pub bytes: u64,
}

#[derive(Clone, Default, Debug)]
pub struct Catalog {
    archives: BTreeMap<u64, Stored>,
    records: BTreeSet<u64>,
}

/// When a backup has to be a full one.
#[derive(Clone, Copy, Debug)]
pub struct Policy<'a> {
    pub full_every_ms: u64,
    /// The public keys of the new backup. One secret key has to open a whole chain.
    pub recipients: &'a [String],
}

impl Catalog {
    /// Adds a file of the listing, unless it has the name of neither an archive nor a record.
    pub fn add(&mut self, file: &str, bytes: u64) {
        // Somebody may have decrypted an archive beside the original.
        let is_copy = |name: &Name| self.archives.get(&name.time_ms).is_some_and(|known| known.name.is_encrypted);
        let name = Name::parse(file).filter(|name| !is_copy(name));
        self.archives.extend(name.map(|name| (name.time_ms, Stored { name, bytes })));
        self.records.extend(parse_record(file));
    }

    /// In the order of their times, the oldest first.
    pub fn archives(&self) -> impl DoubleEndedIterator<Item = &Stored> {
        self.archives.values()
    }

    /// The time in the name of the next backup. It follows all others, even if a clock has gone back.
    #[must_use]
    pub fn next_time_ms(&self, now_ms: u64) -> u64 {
        let last = self.archives.keys().next_back().max(self.records.last());
        last.map_or(now_ms, |last| now_ms.max(last + 1))
    }

    /// The backup and those that it depends on, newest first, as far as they exist.
    fn ancestry(&self, time_ms: u64) -> impl Iterator<Item = &Stored> {
        std::iter::successors(self.archives.get(&time_ms), |stored| self.archives.get(&stored.name.base_ms?))
    }

    /// The archives that restore a backup, beginning with the full one. Error: the archive whose base is missing.
    pub fn chain(&self, name: Name) -> Result<Vec<Stored>, Name> {
        let mut chain: Vec<Stored> = self.ancestry(name.time_ms).copied().collect();
        chain.reverse();
        match chain.first() {
            Some(first) if first.name.base_ms.is_none() => Ok(chain),
            first => Err(first.map_or(name, |first| first.name)),
        }
    }

    /// For each backup whose chain is complete, the time of its full backup.
    #[must_use]
    pub fn restorable(&self) -> BTreeMap<u64, u64> {
        let mut full_of = BTreeMap::new();
        for Stored { name, .. } in self.archives() {
            let full_ms = name.base_ms.map_or(Some(name.time_ms), |base_ms| full_of.get(&base_ms).copied());
            full_of.extend(full_ms.map(|full_ms| (name.time_ms, full_ms)));
        }
        full_of
    }

    /// The chain that a backup at `now_ms` extends. `newest` is the record of the newest archive, if it is readable.
    /// Error: why the backup has to be a full one.
    pub fn base(&self, newest: Option<&Record>, policy: Policy<'_>, now_ms: u64) -> Result<Vec<Stored>, &'static str> {
        let last = self.archives().next_back().ok_or("the repository is empty")?;
        let record = newest.ok_or("the record of the last backup is missing or damaged")?;
        let chain = self.chain(last.name).map_err(|_| "a backup that the last one depends on is missing")?;
        let volume_bytes = record.chain_volume_bytes.unwrap_or(0);
        if chain.iter().map(|stored| stored.bytes).fold(volume_bytes, u64::saturating_add) != record.chain_bytes {
            return Err("the size of an earlier backup has changed");
        }
        if record.recipients != policy.recipients {
            return Err("the encryption keys have changed");
        }
        if now_ms <= last.name.time_ms {
            return Err("the last backup is not older than this one");
        }
        if now_ms - chain[0].name.time_ms >= policy.full_every_ms {
            return Err("a full backup is due");
        }
        if chain.len() >= CHAIN_BACKUPS_MAX {
            return Err("the chain has reached its maximum length");
        }
        Ok(chain)
    }

    /// The files that are not needed to restore the state at `cutoff_ms` or any later backup, newest first.
    ///
    /// The newest chains stay whatever their age, so that neither a wrong clock nor a long pause empties the repository.
    #[must_use]
    pub fn expired(&self, cutoff_ms: u64) -> Vec<String> {
        let restorable = self.restorable();
        let fulls: BTreeSet<u64> = restorable.values().copied().collect();
        let newest_fulls: Vec<u64> = fulls.into_iter().rev().take(FULL_BACKUPS_MIN).collect();
        let at_cutoff = restorable.range(..=cutoff_ms).next_back().map(|(time_ms, _)| *time_ms);
        let is_wanted = |time_ms: &u64| {
            *time_ms >= cutoff_ms
                || Some(*time_ms) == at_cutoff
                || restorable.get(time_ms).is_some_and(|full_ms| newest_fulls.contains(full_ms))
        };
        let mut kept: BTreeSet<u64> = self.archives.keys().copied().filter(is_wanted).collect();
        // A base is older than what depends on it, so one pass from the newest finds all.
        for Stored { name, .. } in self.archives().rev() {
            if kept.contains(&name.time_ms) {
                kept.extend(name.base_ms);
            }
        }
        if restorable.is_empty() {
            return Vec::new();
        }
        let archives = self.archives().rev().filter(|stored| !kept.contains(&stored.name.time_ms));
        // A record is written first, so a recent one without an archive may belong to a backup that is still running.
        let oldest_ms = kept.first().copied().unwrap_or_default();
        let is_unused = |time_ms: &&u64| match self.archives.contains_key(*time_ms) {
            true => !kept.contains(*time_ms),
            false => **time_ms < oldest_ms,
        };
        let records = self.records.iter().rev().filter(is_unused).map(|time_ms| record_file(*time_ms));
        archives.map(|stored| stored.name.to_string()).chain(records).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Backups of one byte, as pairs of time and base.
    fn catalog(backups: &[(u64, Option<u64>)]) -> Catalog {
        let mut catalog = Catalog::default();
        for &(time_ms, base_ms) in backups {
            let name = Name { time_ms, base_ms, is_encrypted: false };
            catalog.add(&name.to_string(), 1);
            catalog.add(&name.record_file(), 9);
        }
        catalog
    }

    fn expired(catalog: &Catalog, cutoff_ms: u64) -> Vec<u64> {
        catalog.expired(cutoff_ms).iter().filter_map(|file| Name::parse(file)).map(|name| name.time_ms).collect()
    }

    #[test]
    fn a_backup_is_incremental_only_on_an_intact_recent_chain() {
        let whole = catalog(&[(10, None), (20, Some(10)), (30, Some(20))]);
        let record = Record { chain_bytes: 3, ..Record::default() };
        let policy = Policy { full_every_ms: 100, recipients: &[] };
        assert_eq!(whole.base(Some(&record), policy, 109).unwrap().len(), 3);

        let truncated = Record { chain_bytes: 4, ..record.clone() };
        let broken = catalog(&[(10, None), (30, Some(20))]);
        let other_keys = Policy { recipients: &["age1".to_owned()], ..policy };
        for (plan, reason) in [
            (whole.base(Some(&record), policy, 110), "is due"),
            (whole.base(Some(&record), policy, 30), "not older"),
            (whole.base(None, policy, 40), "record"),
            (whole.base(Some(&truncated), policy, 40), "size"),
            (whole.base(Some(&record), other_keys, 40), "keys"),
            (broken.base(Some(&record), policy, 40), "is missing"),
            (catalog(&[]).base(None, policy, 40), "empty"),
        ] {
            assert!(plan.unwrap_err().contains(reason), "{reason}");
        }
    }

    #[test]
    fn a_chain_expires_once_a_later_one_covers_the_cutoff() {
        let all = catalog(&[(10, None), (15, Some(10)), (20, None), (25, Some(20)), (30, None), (40, None)]);
        assert_eq!(expired(&all, 19), [0; 0]);
        assert_eq!(expired(&all, 20), [15, 10]);
        assert_eq!(expired(&all, u64::MAX), [25, 20, 15, 10], "the two newest chains stay");
        assert_eq!(all.expired(20).len(), 4, "records go with their archives");
    }

    #[test]
    fn backups_without_their_base_do_not_displace_good_ones() {
        let all = catalog(&[(10, None), (15, Some(10)), (25, Some(20)), (35, Some(30)), (45, Some(40))]);
        assert_eq!(expired(&all, 44), [35, 25]);
        assert_eq!(expired(&catalog(&[(25, Some(20))]), 99), [0; 0]);
    }

    proptest! {
        #[test]
        fn retention_keeps_every_time_since_the_cutoff_restorable(
            steps in prop::collection::vec((prop::option::of(1..4_u64), prop::bool::weighted(0.9)), 1..40),
            cutoff_ms in 0..50_u64,
        ) {
            let present = (4_u64..).zip(steps).filter(|(_, (_, exists))| *exists);
            let backups: Vec<_> = present.map(|(time_ms, (back, _))| (time_ms, back.map(|back| time_ms - back))).collect();
            let before = catalog(&backups);
            let gone = expired(&before, cutoff_ms);
            let left: Vec<_> = backups.iter().copied().filter(|(time_ms, _)| !gone.contains(time_ms)).collect();
            let chosen = |catalog: &Catalog, at_ms: u64| catalog.restorable().into_keys().rfind(|time_ms| *time_ms <= at_ms);
            for at_ms in cutoff_ms..60 {
                prop_assert_eq!(chosen(&catalog(&left), at_ms), chosen(&before, at_ms));
            }
            for (_, base_ms) in &left {
                prop_assert!(base_ms.is_none_or(|base_ms| !gone.contains(&base_ms)));
            }
        }
    }
}
