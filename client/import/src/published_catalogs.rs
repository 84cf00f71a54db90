//! The catalogs that apply to an import although they are not named `catalog.xml` in a folder above the document.

use crate::content::ends_in;
use crate::limits::{CATALOG_SEARCH_DEPTH_MAX, CATALOG_SEARCH_ENTRIES_MAX};
use crate::root::Root;
use std::collections::VecDeque;
use std::path::Path;

/// Vocabularies come with names such as `catalog-dita.xml` and `jats-catalog.xml`.
fn is_catalog_name(path: &str) -> bool {
    let file = path.rsplit('/').next().unwrap_or(path);
    file.to_ascii_lowercase().contains("catalog") && ends_in(file, &["xml"])
}

fn in_folder(root: &Path) -> Vec<String> {
    let mut found = Vec::new();
    let mut waiting = VecDeque::from([String::new()]);
    let mut room = CATALOG_SEARCH_ENTRIES_MAX;
    while let Some(folder) = waiting.pop_front() {
        let entries = std::fs::read_dir(Path::new(".").join(root).join(&folder)).into_iter().flatten().flatten();
        // A folder of documents must not use up the search.
        for entry in entries.take(room.min(CATALOG_SEARCH_ENTRIES_MAX / 4)) {
            room -= 1;
            let Some(name) = entry.file_name().into_string().ok().filter(|name| !name.starts_with('.')) else {
                continue;
            };
            if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                found.extend(is_catalog_name(&name).then(|| format!("{folder}{name}")));
            } else if folder.matches('/').count() < CATALOG_SEARCH_DEPTH_MAX {
                waiting.push_back(format!("{folder}{name}/"));
            }
        }
    }
    found
}

/// The URIs of the files below a root that are named like catalogs, the highest first.
pub(crate) fn find(root: &Root) -> Vec<String> {
    let mut paths = match root {
        Root::Nothing => Vec::new(),
        Root::Folder(folder) => in_folder(folder),
        Root::Archive(_, numbers) => numbers.keys().filter(|path| is_catalog_name(path)).cloned().collect(),
    };
    paths.sort_by_cached_key(|path| (path.matches('/').count(), path.clone()));
    paths.truncate(phoenixmldb_xdm::limits::CATALOG_FILES_MAX / 4);
    paths.iter().map(|path| crate::root::uri_of(path)).collect()
}
