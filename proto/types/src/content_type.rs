//! The media type with which an XML or JSON document is served, such as `image/svg+xml`.
//!
//! It usually follows from the extension of the name. Any other type is an ordinary metadata value, so that it
//! is replicated, exported and backed up like one, and most documents need nothing stored at all.

use crate::{MediaType, Metadata};

/// The metadata key that overrides the type of the extension.
pub const KEY: &str = "http:content-type";

/// The registered types of XML and JSON formats, by extension.
const EXTENSIONS: [(&str, &str); 20] = [
    ("atom", "application/atom+xml"),
    ("dita", "application/dita+xml"),
    ("geojson", "application/geo+json"),
    ("gml", "application/gml+xml"),
    ("gpx", "application/gpx+xml"),
    ("jsonld", "application/ld+json"),
    ("kml", "application/vnd.google-earth.kml+xml"),
    ("mathml", "application/mathml+xml"),
    ("mml", "application/mathml+xml"),
    ("musicxml", "application/vnd.recordare.musicxml+xml"),
    ("rdf", "application/rdf+xml"),
    ("rss", "application/rss+xml"),
    ("svg", "image/svg+xml"),
    ("tei", "application/tei+xml"),
    ("webmanifest", "application/manifest+json"),
    ("xhtml", "application/xhtml+xml"),
    ("xlf", "application/xliff+xml"),
    ("xliff", "application/xliff+xml"),
    ("xsl", "application/xslt+xml"),
    ("xslt", "application/xslt+xml"),
];

fn of_name(name: &str) -> Option<&'static str> {
    let (_, extension) = name.rsplit_once('.')?;
    EXTENSIONS.iter().find(|(known, _)| known.eq_ignore_ascii_case(extension)).map(|(_, media_type)| *media_type)
}

/// A type without its parameters: the text is always served in UTF-8, whatever its charset was.
fn essence(media_type: &MediaType) -> &str {
    media_type.as_str().split(';').next().unwrap_or_default()
}

/// Whether a type names a format that is based on XML or JSON (RFC 6839).
#[must_use]
pub fn is_specific(media_type: &MediaType) -> bool {
    ["+xml", "+json"].iter().any(|suffix| essence(media_type).ends_with(suffix))
}

/// The type of a document whose metadata has `stored` under [`KEY`]. A type that contradicts the format is ignored.
#[must_use]
pub fn served(name: &str, is_json: bool, stored: Option<&str>) -> String {
    let (suffix, generic) = if is_json { ("+json", "application/json") } else { ("+xml", "application/xml") };
    let stored = stored.and_then(|text| MediaType::parse(text).ok());
    let mut candidates = stored.as_ref().map(essence).into_iter().chain(of_name(name));
    candidates.find(|candidate| *candidate == generic || candidate.ends_with(suffix)).unwrap_or(generic).to_owned()
}

fn with_value(metadata: Metadata, value: Option<&str>) -> Metadata {
    let set = Metadata::stored(value.map(|value| (KEY.to_owned(), value.to_owned())));
    metadata.changed([KEY], set.expect("the key is valid"))
}

/// The metadata with which a document of this name is served as `declared`; `None` if `metadata` already is that.
#[must_use]
pub fn declared(metadata: &Metadata, name: &str, declared: &MediaType) -> Option<Metadata> {
    let wanted = Some(essence(declared)).filter(|wanted| of_name(name) != Some(*wanted));
    (metadata.values().get(KEY).map(String::as_str) != wanted).then(|| with_value(metadata.clone(), wanted))
}

/// The metadata of a copy, which keeps the type of its source even if its name has another extension.
#[must_use]
pub fn carried(metadata: Metadata, source: &str, destination: &str) -> Metadata {
    let lost = of_name(source).filter(|implied| of_name(destination) != Some(*implied));
    if lost.is_none() || metadata.values().contains_key(KEY) { metadata } else { with_value(metadata, lost) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_type_precedes_the_extension_if_it_fits_the_format() {
        for (name, is_json, stored, expected) in [
            ("a/logo.SVG", false, None, "image/svg+xml"),
            ("a.svg/logo", false, None, "application/xml"),
            ("logo.svg", true, None, "application/json"),
            ("logo.svg", false, Some("application/xml"), "application/xml"),
            ("a.json", true, Some("application/geo+json; charset=latin1"), "application/geo+json"),
            ("a.xml", false, Some("text/html"), "application/xml"),
            ("a.xml", false, Some("a/b\r\nc: d+xml"), "application/xml"),
        ] {
            assert_eq!(served(name, is_json, stored), expected, "{name} {stored:?}");
        }
    }

    #[test]
    fn only_a_type_that_the_name_does_not_imply_is_stored() {
        let svg = MediaType::parse("image/svg+xml; charset=utf-8").unwrap();
        let own = Metadata::new([("a".to_owned(), "1".to_owned())]).unwrap();
        assert_eq!(declared(&own, "logo.svg", &svg), None);
        let typed = declared(&own, "logo", &svg).unwrap();
        assert_eq!((typed.values().len(), typed.values()[KEY].as_str()), (2, "image/svg+xml"));
        assert_eq!(declared(&typed, "logo", &svg), None);
        assert_eq!(declared(&typed, "logo.svg", &svg), Some(own.clone()));
        assert_eq!(carried(own.clone(), "logo.svg", "logo.old"), typed);
        assert_eq!(carried(own.clone(), "logo.svg", "old/logo.svg"), own);
    }
}
