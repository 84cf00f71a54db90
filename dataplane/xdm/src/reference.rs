//! URI references in documents, as entities and inclusions have them.

/// What a reference says about its target.
#[derive(Clone, Copy)]
pub struct Identifier<'a> {
    /// The address or system identifier, as it is written.
    pub uri: &'a str,
    /// Only DTDs and entities have one.
    pub public: Option<&'a str>,
}

/// Whether a reference has a scheme or an absolute path, and so does not depend on the path of its base.
#[must_use]
pub fn is_absolute(reference: &str) -> bool {
    reference.starts_with('/') || reference.split('/').next().is_some_and(|first| first.contains(':'))
}

/// Resolves a reference against a base, which may itself be relative. Unlike in RFC 3986, a `..` that leads above the
/// base remains in the result, so that whoever opens it can refuse it.
#[must_use]
pub fn join(base: &str, reference: &str) -> String {
    if reference.is_empty() {
        return base.to_owned();
    }
    if is_absolute(reference) {
        return reference.to_owned();
    }
    let mut segments: Vec<&str> = base.split('/').collect();
    segments.pop();
    for segment in reference.split('/') {
        match segment {
            "." => {}
            ".." if segments.last().is_some_and(|last| !matches!(*last, "" | "..")) => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    if matches!(reference.rsplit('/').next(), Some("." | "..")) {
        segments.push("");
    }
    segments.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_that_leaves_its_base_stays_recognizable() {
        for (base, reference, expected) in [
            ("", "a.dtd", "a.dtd"),
            ("a/b.xml", "./c/../d.xml", "a/d.xml"),
            ("a/b.xml", "../../../d.xml", "../../d.xml"),
            ("a/b/c.xml", "..", "a/"),
            ("a/b.xml", "/etc/c", "/etc/c"),
            ("a/b.xml", "file:c", "file:c"),
            ("db:///c/a.xml", "../d/b.xml", "db:///d/b.xml"),
        ] {
            assert_eq!(join(base, reference), expected, "{base} {reference}");
        }
    }
}
