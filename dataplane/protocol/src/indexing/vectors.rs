//! Which vector indexes serve a search.

use crate::indexing::values::has_all;
use phoenixmldb_types::DeclaredIndex;
use phoenixmldb_xquery::distribute::nearest::Nearest;

/// Those that have all fields of a search, with any number of dimensions.
pub fn vector_indexes<'i>(indexes: &'i [DeclaredIndex], nearest: &Nearest) -> impl Iterator<Item = &'i DeclaredIndex> {
    indexes.iter().filter(|DeclaredIndex { definition, .. }| {
        definition.dimensions().is_some() && definition.paths().iter().any(|path| has_all(path, &nearest.fields, true))
    })
}
