//! Opens an archive: checks its manifest, and finds the files that the manifest lists.

use crate::content::Entry;
use crate::entries::{self, Place};
use crate::error::BackupError;
use crate::files::Shared;
use crate::layers::{Documents, Layers, PastVersions, Stored};
use crate::limits::MANIFEST_BYTES_MAX;
use crate::manifest::{Container, FORMAT, MANIFEST, MANIFEST_SUM, Manifest, PART, Part};
use crate::sha256;
use crate::volume::{Volume, VolumeChain, VolumeFile, folder_of};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

/// An archive whose manifest is right, and whose files have the names and sizes that the manifest lists.
#[derive(Debug)]
pub struct Archive<R> {
    manifest: Manifest,
    /// SHA-256 of the manifest.
    sha256: String,
    /// Of each container in the manifest.
    layers: Vec<Layers<R>>,
    /// The same for their histories.
    histories: Vec<Layers<R>>,
    /// Of each volume in the manifest, once it is known where the archive is.
    volumes: Vec<VolumeChain>,
}

/// What every version of the manifest has.
#[derive(Deserialize)]
struct Version {
    format: u32,
    #[serde(default)]
    release: String,
}

/// Reads a part of an archive that has to be there in full.
fn content<R: Read + Seek>(file: &mut R, name: &str, at: u64, size: u64) -> Result<Vec<u8>, BackupError> {
    file.seek(SeekFrom::Start(at))?;
    let mut bytes = Vec::new();
    file.take(size).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == size {
        return Ok(bytes);
    }
    Err(BackupError::CutShort(format!("{name} should have {size} bytes, but has {}", bytes.len())))
}

/// Reads the manifest. Returns its SHA-256, too.
fn manifest<R: Read + Seek>(file: &mut R, places: &BTreeMap<String, Place>) -> Result<(Manifest, String), BackupError> {
    let Some(place) = places.get(MANIFEST) else {
        return Err(match places.keys().find(|name| name.starts_with(PART)) {
            Some(_) => BackupError::CutShort(format!("it ends before {MANIFEST}")),
            None => BackupError::NotBackup(format!("the archive has no {MANIFEST}")),
        });
    };
    if place.bytes > MANIFEST_BYTES_MAX {
        let why = format!("it has {} bytes; the limit is {MANIFEST_BYTES_MAX}", place.bytes);
        return Err(BackupError::foreign(MANIFEST, why));
    }
    let text = content(file, MANIFEST, place.at, place.bytes)?;
    let Version { format, release } = serde_json::from_slice(&text).map_err(|e| BackupError::damaged(MANIFEST, e))?;
    if format > FORMAT {
        return Err(BackupError::Newer { format, release, known: FORMAT });
    }
    let Some(place) = places.get(MANIFEST_SUM) else {
        return Err(BackupError::CutShort(format!("it ends before {MANIFEST_SUM}")));
    };
    let sum = sha256(&text);
    if content(file, MANIFEST_SUM, place.at, place.bytes.min(64))? != sum.as_bytes() {
        return Err(BackupError::damaged(MANIFEST, format!("its SHA-256 checksum does not match {MANIFEST_SUM}")));
    }
    let manifest: Manifest = serde_json::from_slice(&text).map_err(|error| BackupError::damaged(MANIFEST, error))?;
    manifest.check()?;
    Ok((manifest, sum))
}

impl<R: Read + Seek> Archive<R> {
    /// Reads the manifest, and compares it with the files that are there. Their contents are checked when they are
    /// read.
    pub fn open(mut file: R) -> Result<Self, BackupError> {
        let mut places = entries::find(&mut file)?;
        let (manifest, sha256) = manifest(&mut file, &places)?;
        places.retain(|name, _| ![MANIFEST, MANIFEST_SUM].contains(&name.as_str()));
        let file = Shared::new(file);
        let mut find = |part: &Part| match places.remove(&part.file) {
            Some(place) if place.bytes == part.bytes => {
                Ok(Stored { part: part.clone(), file: file.section(place.at..place.at + place.bytes), volume: 0 })
            }
            Some(place) => {
                let why = format!("it has {} bytes, expected {}", place.bytes, part.bytes);
                Err(BackupError::damaged(&part.file, why))
            }
            None => Err(BackupError::damaged(&part.file, "it is missing or listed twice")),
        };
        let (mut layers, mut histories) = (Vec::new(), Vec::new());
        for container in &manifest.containers {
            let mut of_layer = |layer: &Vec<Part>| layer.iter().map(&mut find).collect::<Result<Vec<_>, _>>();
            layers.push(container.layers.iter().map(&mut of_layer).collect::<Result<Layers<R>, _>>()?);
            histories.push(container.history_layers().iter().map(of_layer).collect::<Result<Layers<R>, _>>()?);
        }
        for part in &manifest.unused {
            find(part)?;
        }
        match places.keys().next() {
            Some(name) => Err(BackupError::foreign(name, format!("{MANIFEST} does not list it"))),
            None => Ok(Self { manifest, sha256, layers, histories, volumes: Vec::new() }),
        }
    }

    /// Adds the base of an incremental backup. The result is incremental if the base is. Error: it is not the base that
    /// the archive needs.
    pub fn on(mut self, base: Self) -> Result<Self, BackupError> {
        let Some(since) = self.manifest.since.take() else { return Ok(self) };
        if since.sha256 != base.sha256 {
            return Err(BackupError::Base { time: since.time, why: "the specified base is a different backup" });
        }
        if self.volumes.len() != base.volumes.len() {
            return Err(BackupError::foreign(MANIFEST, "its volumes do not match those of its base"));
        }
        for (container, layers) in self.manifest.containers.iter().zip(&mut self.layers) {
            layers.splice(0..0, base.layers_of(container.id));
        }
        for (container, layers) in self.manifest.containers.iter_mut().zip(&mut self.histories) {
            let Some(history) = container.history.as_mut().filter(|history| history.extends_base) else { continue };
            let mut earlier = base.manifest.containers.iter().zip(&base.histories);
            let Some((Container { history: Some(before), .. }, files)) =
                earlier.find(|(known, _)| known.id == container.id)
            else {
                return Err(BackupError::foreign(
                    MANIFEST,
                    format!("its base lacks the history of {}", container.name),
                ));
            };
            history.extends_base = before.extends_base;
            layers.splice(0..0, files.iter().cloned());
        }
        for (chain, earlier) in self.volumes.iter_mut().zip(base.volumes) {
            chain.splice(0..0, earlier);
        }
        self.manifest.since = base.manifest.since;
        Ok(self)
    }

    /// Finds the volumes beside this path.
    pub(crate) fn located_at(self, path: &Path) -> Self {
        let folder = folder_of(path);
        let chain = |volume: &Volume| {
            vec![VolumeFile { path: folder.join(&volume.file), manifest_sha256: volume.manifest_sha256.clone() }]
        };
        Self { volumes: self.manifest.volumes.iter().map(chain).collect(), ..self }
    }

    /// Makes errors about its files name the archive, which is one of many.
    pub(crate) fn named(mut self, path: &Path) -> Self {
        for Stored { part, .. } in self.layers.iter_mut().chain(&mut self.histories).flatten().flatten() {
            part.file = format!("{} in {}", part.file, path.display());
        }
        self
    }

    /// Where the documents are, if the archive does not hold them itself.
    #[must_use]
    pub fn volumes(&self) -> &[VolumeChain] {
        &self.volumes
    }

    /// Makes the archive hold the documents of its volumes, which are given opened and in their order.
    pub(crate) fn holding(mut self, volumes: &[Self]) -> Self {
        for (container, layers) in self.manifest.containers.iter().zip(&mut self.layers) {
            for (number, volume) in volumes.iter().enumerate() {
                let mut added = volume.layers_of(container.id);
                added.iter_mut().flatten().for_each(|stored| stored.volume = number);
                layers.extend(added);
            }
        }
        Self { volumes: Vec::new(), ..self }
    }

    /// Gives a rewritten archive the identity of the original, by which later backups refer to it.
    pub(crate) fn standing_for(mut self, original: &Self) -> Self {
        self.manifest.volumes.clone_from(&original.manifest.volumes);
        Self { sha256: original.sha256.clone(), volumes: original.volumes.clone(), ..self }
    }

    /// As [`Self::documents`], with the deletions.
    pub(crate) fn changes(&self, container: usize) -> Documents<R> {
        Documents::with_deletions(self.layers[container].clone())
    }

    /// Error: it needs another archive to be complete.
    pub fn complete(&self) -> Result<(), BackupError> {
        match &self.manifest.since {
            Some(since) => {
                Err(BackupError::Base { time: since.time.clone(), why: "that base backup is also required" })
            }
            None => Ok(()),
        }
    }

    /// The layers of the container with this number.
    pub(crate) fn layers_of(&self, id: u64) -> Layers<R> {
        let place = self.manifest.containers.iter().position(|container| container.id == id);
        place.map(|place| self.layers[place].clone()).unwrap_or_default()
    }

    #[must_use]
    pub const fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// SHA-256 of the manifest.
    #[must_use]
    pub fn sha256(&self) -> &str {
        &self.sha256
    }

    /// The documents of a container, in the order of their names; `container` is its place in the manifest. An archive
    /// that is not complete has only those that have changed.
    #[must_use]
    pub fn documents(&self, container: usize) -> Documents<R> {
        let expected = self.manifest.since.is_none().then_some(self.manifest.containers[container].documents);
        Documents::new(self.layers[container].clone(), expected)
    }

    /// The history of the container at this place in the manifest.
    #[must_use]
    pub fn history(&self, container: usize) -> PastVersions<R> {
        PastVersions::new(self.histories[container].clone())
    }

    /// As [`Self::documents`], for all containers in the order of the manifest.
    pub fn all_documents(&self) -> impl Iterator<Item = Result<(&Container, Entry<R>), BackupError>> {
        self.manifest.containers.iter().enumerate().flat_map(move |(place, container)| {
            self.documents(place).map(move |entry| entry.map(|entry| (container, entry)))
        })
    }
}
