//! Volumes: the archives that hold the documents of a backup which the nodes have written.
//!
//! ```text
//! backup.tar                           the manifest, with the settings, the users and the checksums of the volumes
//! backup.tar.volumes/RUN-00001-1.tar   an archive with the documents of one range of hashes
//! backup.tar.RUN.plan                  only while the backup is unfinished
//! ```
//!
//! All backups of a chain have the same ranges, so each volume is based on the volume of the same range.

use phoenixmldb_types::HashRange;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// Ends the name of the file that describes an unfinished backup.
pub(crate) const PLAN: &str = ".plan";

/// Ends the name of an encrypted volume.
pub(crate) const ENCRYPTED: &str = ".age";

/// Length of the random name of a run, in characters: 64 bits.
const RUN_CHARS: usize = 16;

/// A volume, as the manifest of its backup lists it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    pub file: String,
    pub range: HashRange,
    /// Size and SHA-256 of the file as it is stored.
    pub bytes: u64,
    pub sha256: String,
    pub manifest_sha256: String,
}

/// Where a volume is. Only someone who can read its backup knows the checksum, so a node reads it for nobody else.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeFile {
    pub path: PathBuf,
    pub manifest_sha256: String,
}

/// The volumes of one range, beginning with that of the full backup.
pub type VolumeChain = Vec<VolumeFile>;

pub(crate) fn is_encrypted(chain: &[VolumeFile]) -> bool {
    chain.iter().any(|volume| volume.path.to_string_lossy().ends_with(ENCRYPTED))
}

/// The directory with the volumes of an archive.
#[must_use]
pub fn folder_of(archive: &Path) -> PathBuf {
    let mut name = archive.as_os_str().to_owned();
    name.push(".volumes");
    name.into()
}

pub(crate) fn total_bytes(volumes: &[Volume]) -> u64 {
    volumes.iter().map(|volume| volume.bytes).fold(0, u64::saturating_add)
}

fn is_run(text: &str) -> bool {
    text.len() == RUN_CHARS && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The run that has written a file in a directory of volumes. `None` for any other name, including one that leads elsewhere.
pub(crate) fn run_of(file: &str) -> Option<&str> {
    let is_plain = file.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
    file.split_once('-').map(|(run, _)| run).filter(|run| is_plain && is_run(run))
}

/// Whether these volumes stem from the run.
pub(crate) fn has_written(run: &str, volumes: &[Volume]) -> bool {
    volumes.iter().any(|volume| run_of(&volume.file) == Some(run))
}

/// Whether both the command and the nodes use a file: a plan, a volume or its receipt.
pub(crate) fn is_shared_with_nodes(path: &Path) -> bool {
    let file = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    parse_plan(file).is_some() || is_in_folder(path) && run_of(file).is_some()
}

fn is_in_folder(path: &Path) -> bool {
    path.parent().and_then(Path::extension).is_some_and(|extension| extension == "volumes")
}

/// Whether a path has the form of a volume's. The name of its run is random, so only those who know the backup can name one.
pub(crate) fn is_volume(path: &Path) -> bool {
    let file = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    is_in_folder(path) && run_of(file).is_some() && file.trim_end_matches(ENCRYPTED).ends_with(".tar")
}

/// The archive and the run in the name of a plan.
pub(crate) fn parse_plan(file: &str) -> Option<(&str, &str)> {
    file.strip_suffix(PLAN)?.rsplit_once('.').filter(|(_, run)| is_run(run))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_files_of_a_run_are_recognized() {
        assert_eq!(run_of("0123456789abcdef-00001-1.tar.age"), Some("0123456789abcdef"));
        for other in ["", "notes.txt", "0123456789abcdef-/../x.tar", "/0123456789abcde-1.tar", "0123-1.tar"] {
            assert_eq!(run_of(other), None, "{other}");
        }
        assert_eq!(parse_plan("a.b.tar.0123456789abcdef.plan"), Some(("a.b.tar", "0123456789abcdef")));
        assert_eq!(parse_plan("floor.plan"), None);
    }
}
