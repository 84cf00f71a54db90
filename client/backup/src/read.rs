//! Opens an archive: checks its manifest, and finds the files that the manifest lists.

use crate::entries::{self, Place};
use crate::error::BackupError;
use crate::layers::{Documents, Layers, Stored, content};
use crate::limits::MANIFEST_BYTES_MAX;
use crate::manifest::{FORMAT, MANIFEST, MANIFEST_SUM, Manifest, PART, Part};
use crate::sha256;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{Read, Seek};

/// An archive whose manifest is right, and whose files have the names and sizes that the manifest lists.
#[derive(Debug)]
pub struct Archive<R> {
    /// The archive itself, and the one on which it builds.
    files: Vec<R>,
    manifest: Manifest,
    /// SHA-256 of the manifest.
    sha256: String,
    /// Of each container in the manifest.
    layers: Vec<Layers>,
}

/// What every version of the manifest has.
#[derive(Deserialize)]
struct Version {
    format: u32,
    #[serde(default)]
    release: String,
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
        let mut find = |part: &Part| match places.remove(&part.file) {
            Some(place) if place.bytes == part.bytes => Ok(Stored { part: part.clone(), archive: 0, at: place.at }),
            Some(place) => {
                let why = format!("it has {} bytes, expected {}", place.bytes, part.bytes);
                Err(BackupError::damaged(&part.file, why))
            }
            None => Err(BackupError::damaged(&part.file, "it is missing or listed twice")),
        };
        let mut layers = Vec::new();
        for container in &manifest.containers {
            let of_layer = |layer: &Vec<Part>| layer.iter().map(&mut find).collect::<Result<Vec<_>, _>>();
            layers.push(container.layers.iter().map(of_layer).collect::<Result<Layers, _>>()?);
        }
        for part in &manifest.unused {
            find(part)?;
        }
        match places.keys().next() {
            Some(name) => Err(BackupError::foreign(name, format!("{MANIFEST} does not list it"))),
            None => Ok(Self { files: vec![file], manifest, sha256, layers }),
        }
    }

    /// Completes an archive that has only what has changed since `base`. Error: it is not the one that the archive
    /// needs.
    pub fn on(mut self, base: Self) -> Result<Self, BackupError> {
        let Some(since) = self.manifest.since.take() else { return Ok(self) };
        if since.sha256 != base.sha256 {
            return Err(BackupError::Base { time: since.time, why: "the specified base is a different backup" });
        }
        for (container, layers) in self.manifest.containers.iter().zip(&mut self.layers) {
            let below = base.layers_of(container.id, self.files.len());
            layers.splice(0..0, below);
        }
        self.files.extend(base.files);
        Ok(self)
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

    /// The layers of the container with this number, in an archive that will be at place `archive` of the open ones.
    pub(crate) fn layers_of(&self, id: u64, archive: usize) -> Layers {
        let place = self.manifest.containers.iter().position(|container| container.id == id);
        let mut layers = place.map(|place| self.layers[place].clone()).unwrap_or_default();
        layers.iter_mut().flatten().for_each(|file| file.archive += archive);
        layers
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

    pub(crate) fn into_files(self) -> Vec<R> {
        self.files
    }

    /// The documents of a container, in the order of their names; `container` is its place in the manifest. An archive
    /// that is not complete has only those that have changed.
    pub fn documents(&mut self, container: usize) -> Documents<'_, R> {
        let expected = self.manifest.since.is_none().then_some(self.manifest.containers[container].documents);
        Documents::new(&mut self.files, self.layers[container].clone(), expected)
    }
}
