//! The folder `tls` of a node. Only its owner can read it.
//!
//! | file | what |
//! |---|---|
//! | `node.pem` | the node's certificate and its key |
//! | `ca.crt` | certificates of the authorities that sign nodes, for clients |
//! | `authorities.json` | the authorities with their keys, on controllers only |
//! | `authorities-before.json` | those before them: the cluster may not have agreed on the new ones |

use fs_err as fs;
use phoenixmldb_raft::durable_file::write_durably;
use phoenixmldb_tls::{Authority, Pair, TlsError, check_private};
use phoenixmldb_types::intent::JOIN_TOKEN_FILE;
use serde::{Deserialize, Serialize};
use std::fs::Permissions;
use std::io::{Error, ErrorKind, Result};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

const OWN: &str = "node.pem";
const AUTHORITY_CERTIFICATES: &str = "ca.crt";
const AUTHORITIES: &str = "authorities.json";
const AUTHORITIES_BEFORE: &str = "authorities-before.json";

/// The authorities of a cluster. Who has their keys can be any node and any user.
pub(crate) struct Authorities {
    pub(crate) nodes: Authority,
    pub(crate) users: Authority,
}

/// As it stands in the file, and as one controller gives it to another.
#[derive(Serialize, Deserialize)]
pub(crate) struct Written {
    node_certificate: String,
    node_key: String,
    #[serde(default)]
    node_link: String,
    user_certificate: String,
    user_key: String,
    #[serde(default)]
    user_link: String,
}

impl From<&Authorities> for Written {
    fn from(Authorities { nodes, users }: &Authorities) -> Self {
        Self {
            node_certificate: nodes.certificate().to_owned(),
            node_key: nodes.key(),
            node_link: nodes.link().to_owned(),
            user_certificate: users.certificate().to_owned(),
            user_key: users.key(),
            user_link: users.link().to_owned(),
        }
    }
}

impl TryFrom<Written> for Authorities {
    type Error = TlsError;

    fn try_from(written: Written) -> std::result::Result<Self, TlsError> {
        Ok(Self {
            nodes: Authority::from_text(&written.node_certificate, &written.node_link, &written.node_key)?,
            users: Authority::from_text(&written.user_certificate, &written.user_link, &written.user_key)?,
        })
    }
}

pub(crate) struct TlsFolder(PathBuf);

fn missing_is_none<T>(read: Result<T>) -> Result<Option<T>> {
    match read {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

impl TlsFolder {
    pub(crate) fn of(data: &Path) -> Self {
        Self(data.join("tls"))
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<()> {
        // Nobody else can look into the folder, so that the file may be closed after it was written.
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        write_durably(&self.0.join(name), bytes)?;
        fs::set_permissions(self.0.join(name), Permissions::from_mode(0o600))
    }

    /// Restricts key files that other users can access. Kubernetes makes every file of a volume group-writable when it
    /// applies `fsGroup`, and the node would otherwise reject its own keys.
    pub(crate) fn restrict_keys(&self) {
        let keys = [OWN, AUTHORITIES, AUTHORITIES_BEFORE].map(|name| self.0.join(name));
        for path in keys.into_iter().chain([self.token_path()]) {
            if !matches!(check_private(&path), Err(TlsError::KeyIsReadable { .. })) {
                continue;
            }
            match fs::set_permissions(&path, Permissions::from_mode(0o600)) {
                Ok(()) => tracing::warn!(
                    "{} was accessible to other users; changed its mode to 0600. If an untrusted user may have read it, \
                     rotate the CA",
                    path.display()
                ),
                Err(error) => tracing::warn!("{error}; make the user of this process the owner of that file"),
            }
        }
    }

    pub(crate) fn has_own(&self) -> bool {
        self.0.join(OWN).exists()
    }

    /// The node's own certificate. `None`: it has none yet.
    pub(crate) fn own(&self) -> std::result::Result<Option<Pair>, TlsError> {
        let path = self.0.join(OWN);
        if path.exists() { Pair::read(&path, &path).map(Some) } else { Ok(None) }
    }

    /// Writes the node's own certificate. A join token has served then.
    pub(crate) fn write_own(&self, certificate: &str, key: &str) -> Result<()> {
        self.write(OWN, format!("{certificate}{key}").as_bytes())?;
        missing_is_none(fs::remove_file(self.token_path())).map(drop)
    }

    /// Where `join` leaves a token: beside this folder, which does not exist yet then.
    pub(crate) fn token_path(&self) -> PathBuf {
        self.0.with_file_name(JOIN_TOKEN_FILE)
    }

    /// The certificates of the authorities that this node last trusted, in one text.
    pub(crate) fn certificates(&self) -> Option<String> {
        fs::read_to_string(self.0.join(AUTHORITY_CERTIFICATES)).ok()
    }

    /// Writes the certificates of the authorities, unless they are there already.
    pub(crate) fn write_certificates(&self, authorities: &[String]) -> Result<()> {
        let text = authorities.concat();
        let known = missing_is_none(fs::read_to_string(self.0.join(AUTHORITY_CERTIFICATES)))?;
        if known.as_ref() == Some(&text) { Ok(()) } else { self.write(AUTHORITY_CERTIFICATES, text.as_bytes()) }
    }

    /// The authorities with their keys that this node has: the newest ones, and those before them.
    pub(crate) fn authorities(&self) -> Result<Vec<Authorities>> {
        let mut found = Vec::new();
        for path in [AUTHORITIES, AUTHORITIES_BEFORE].map(|name| self.0.join(name)) {
            let Some(text) = missing_is_none(fs::read(&path))? else { continue };
            check_private(&path).map_err(Error::other)?;
            let written: Written = serde_json::from_slice(&text)?;
            found.push(written.try_into().map_err(Error::other)?);
        }
        Ok(found)
    }

    /// Keeps the keys of new authorities, and of those that the cluster trusts as long as it has not agreed on the new ones.
    pub(crate) fn write_authorities(&self, new: &Authorities, trusted: Option<&Authorities>) -> Result<()> {
        if let Some(trusted) = trusted {
            self.write(AUTHORITIES_BEFORE, &serde_json::to_vec_pretty(&Written::from(trusted))?)?;
        }
        self.write(AUTHORITIES, &serde_json::to_vec_pretty(&Written::from(new))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_key_files_are_restricted() {
        let data = tempfile::tempdir().unwrap();
        let folder = TlsFolder::of(data.path());
        fs::create_dir(&folder.0).unwrap();
        let files = [
            folder.0.join(OWN),
            folder.0.join(AUTHORITIES),
            folder.token_path(),
            folder.0.join(AUTHORITY_CERTIFICATES),
        ];
        for file in &files {
            fs::write(file, "").unwrap();
            fs::set_permissions(file, Permissions::from_mode(0o660)).unwrap();
        }
        folder.restrict_keys();
        assert_eq!(
            files.map(|file| file.metadata().unwrap().permissions().mode() & 0o777),
            [0o600, 0o600, 0o600, 0o660]
        );
    }
}
