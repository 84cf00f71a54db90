//! What a query has learned about the folders in the container of modules.

use parking_lot::Mutex;
use phoenixmldb_types::ContainerName;
use std::collections::HashMap;

#[derive(Clone, Copy, Default)]
pub(crate) struct Folder {
    pub(crate) lookups: u64,
    pub(crate) is_empty: bool,
}

/// What one query knows of the folders, by container name.
#[derive(Default)]
pub(crate) struct ModuleFolders(Mutex<HashMap<ContainerName, Folder>>);

impl ModuleFolders {
    pub(crate) fn record(&self, name: ContainerName, folder: Folder) {
        self.0.lock().insert(name, folder);
    }

    pub(crate) fn count_lookup(&self, name: &ContainerName) -> Folder {
        let mut folders = self.0.lock();
        let folder = folders.entry(name.clone()).or_default();
        folder.lookups += 1;
        *folder
    }
}
