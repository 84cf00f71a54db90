//! Looks up a module or a document that a stylesheet cannot read at its address.

use super::lexical;
use crate::context::Resolver;
use phoenixmldb_xdm::catalog::{self, Catalogs, Identifier};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{ErrorCode, Str};

/// A reference that could not be followed.
pub(super) struct Unreadable<'a> {
    pub(super) uri: &'a str,
    /// Why it cannot be read.
    pub(super) refusal: &'a str,
    /// The URIs of the modules that lead to it, the nearest first.
    pub(super) referrers: Vec<&'a str>,
}

impl Unreadable<'_> {
    /// The URI of the copy. `None` if the refusal says all there is to say. The catalogs on which the result depends are added
    /// to `consulted`.
    pub(super) fn copy(
        mut self,
        catalogs: &mut Catalogs,
        resolver: &dyn Resolver,
        consulted: &mut Vec<Str>,
    ) -> Result<Option<Str>> {
        self.referrers.retain(|base| base.contains("://"));
        let Self { uri, refusal, referrers } = self;
        let Some(base) = referrers.first().copied() else { return Ok(None) };
        let mut failure = None;
        let found = catalogs.resolve(Identifier { uri, public: None }, &referrers, &mut |file| {
            let content = resolver.binary(file);
            consulted.extend((content.is_ok() || file.ends_with(catalog::FILE_NAME)).then(|| file.into()));
            failure = failure
                .take()
                .or_else(|| content.as_ref().err().filter(|error| !error.is(ErrorCode("FODC0002"))).cloned());
            content.ok()
        });
        let is_outside = base.split(':').next() != uri.split(':').next();
        match failure.map_or(Ok(found), Err)? {
            Ok(Some(copy)) => Ok(Some(lexical::absolute(&copy, Some(base)))),
            Ok(None) if is_outside => Err(fail("FODC0002", format!("{refusal}, or {}", catalog::advice(uri)))),
            Ok(None) => Ok(None),
            Err(error) => Err(fail("FODC0002", error.to_string())),
        }
    }
}
