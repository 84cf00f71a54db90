//! What a node knows of the cluster never becomes older: the version of its map, the epoch of the map, and the epoch of
//! each shard in it. This also holds after a restart.

use std::collections::BTreeMap;

/// The newest epochs so far, each with a text that says what it belongs to.
#[derive(Default)]
pub struct Epochs(BTreeMap<String, u64>);

impl Epochs {
    /// Records an epoch. Error: it is older than before.
    pub fn record(&mut self, of: String, epoch: u64) -> Result<(), String> {
        let known = self.0.entry(of.clone()).or_default();
        if epoch < *known {
            return Err(format!("{of} went back from {known} to {epoch}"));
        }
        *known = epoch;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_falling_epoch_is_found() {
        let mut epochs = Epochs::default();
        epochs.record("map of node1".to_owned(), 3).unwrap();
        epochs.record("map of node2".to_owned(), 1).unwrap();
        assert!(epochs.record("map of node1".to_owned(), 2).is_err());
        epochs.record("map of node1".to_owned(), 3).unwrap();
    }
}
