//! Saxon's URIs for the files of a directory, such as `chapters/?select=*.xml;recurse=yes`, which many stylesheets rely on.

use crate::context::Resolver;
use percent_encoding::percent_decode_str;
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use regex::Regex;

/// The URIs of the selected documents. `None` if the URI has neither parameter, and so names an ordinary collection.
pub(crate) fn selected(resolver: &dyn Resolver, uri: &str) -> Result<Option<Vec<Str>>> {
    let Some((folder, query)) = uri.split_once('?') else { return Ok(None) };
    let [select, recurse] =
        ["select=", "recurse="].map(|name| query.split([';', '&']).find_map(|part| part.strip_prefix(name)));
    if select.or(recurse).is_none() {
        return Ok(None);
    }
    let pattern = pattern(&percent_decode_str(select.unwrap_or("*")).decode_utf8_lossy())?;
    let depth = |uri: &str| uri.split('/').filter(|segment| !segment.is_empty()).count();
    let mut uris = resolver.uri_collection(Some(folder))?;
    uris.retain(|uri| {
        let name = percent_decode_str(uri.rsplit('/').next().unwrap_or_default()).decode_utf8_lossy();
        (matches!(recurse, Some("yes" | "true")) || depth(uri) == depth(folder) + 1) && pattern.is_match(&name)
    });
    Ok(Some(uris))
}

/// Saxon leaves the other operators of regular expressions in effect, as in `*.(xml|dita)`.
fn pattern(glob: &str) -> Result<Regex> {
    let translated = glob.replace('.', r"\.").replace('*', ".*").replace('?', ".?");
    Regex::new(&format!("^(?:{translated})$"))
        .map_err(|_| fail("FODC0004", format!("{} is not a valid file pattern; use one such as *.xml", quoted(glob))))
}
