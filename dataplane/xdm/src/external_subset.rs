//! A DTD on its own, for validation and for documents that rely on it.

pub use crate::declaration::{Declaration, Presence};

use crate::cursor::ParseError;
use crate::dtd::{Dtd, DtdFiles, Entity, Origin};
use crate::error::quoted;
use crate::external_dtd::load;

/// The entities and attribute defaults of a DTD.
#[derive(Debug)]
pub struct ExternalSubset(pub(crate) Dtd);

impl ExternalSubset {
    /// Reads the DTD at `uri` with all its modules. Unlike for a document, a module that is not available is an error, which
    /// has [`ParseError::needs_other_files`] set.
    pub fn read(uri: &str, files: DtdFiles<'_>) -> Result<(Self, Vec<Declaration>), ParseError> {
        let origin = Origin { loader: Some(files), base: uri, depth: 0 };
        let unavailable = |uri: &str| ParseError {
            needs_other_files: true,
            ..ParseError::of_the_whole(format!("cannot read {}", quoted(uri)))
        };
        let mut dtd = Dtd::recording();
        dtd.external_declarations(&load(origin, uri).ok_or_else(|| unavailable(uri))?, origin)?;
        if let Some(module) = dtd.unread_module() {
            return Err(unavailable(module));
        }
        let declarations = dtd.finish_recording();
        Ok((Self(dtd), declarations))
    }

    /// Whether an attribute of type `ENTITY` may have this value.
    #[must_use]
    pub fn has_unparsed_entity(&self, name: &str) -> bool {
        matches!(self.0.entities.get(name), Some(Entity::Unparsed))
    }
}
