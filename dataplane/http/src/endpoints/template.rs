//! Path templates such as `/customers/{$customer}/orders`.

#[derive(Clone, PartialEq, Eq, Debug)]
enum Segment {
    Literal(String),
    Variable(String),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Template {
    text: String,
    segments: Vec<Segment>,
}

impl Template {
    /// The error is the rule that the text breaks.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        let segment = |segment: &str| match segment.strip_prefix("{$").and_then(|rest| rest.strip_suffix('}')) {
            Some(name) => Ok(Segment::Variable(name.to_owned())),
            None if matches!(segment, "" | "." | "..") => Err("a segment cannot be empty, . or .."),
            None if segment.contains(['{', '}', '?', '#']) => Err("a segment must be plain text or {$name}"),
            None => Ok(Segment::Literal(segment.to_owned())),
        };
        let path = text.strip_prefix('/').ok_or("it must begin with /")?;
        Ok(Self { text: text.to_owned(), segments: path.split('/').map(segment).collect::<Result<_, _>>()? })
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn variables(&self) -> impl Iterator<Item = &str> {
        self.segments.iter().filter_map(|segment| match segment {
            Segment::Variable(name) => Some(name.as_str()),
            Segment::Literal(_) => None,
        })
    }

    fn literals(&self) -> impl Iterator<Item = Option<&str>> {
        self.segments.iter().map(|segment| match segment {
            Segment::Literal(text) => Some(text.as_str()),
            Segment::Variable(_) => None,
        })
    }

    /// Whether both match exactly the same paths, so that neither is more specific.
    pub(crate) fn clashes_with(&self, other: &Self) -> bool {
        self.literals().eq(other.literals())
    }

    /// Of the templates that match a path, the one with the smallest key wins: literals come before variables.
    pub(crate) fn precedence(&self) -> Vec<bool> {
        self.literals().map(|literal| literal.is_none()).collect()
    }

    /// The variables and their values, if the decoded segments of a path match.
    pub(crate) fn bind(&self, path: &[String]) -> Option<Vec<(String, String)>> {
        let mut bindings = Vec::new();
        for (segment, given) in self.segments.iter().zip(path) {
            match segment {
                Segment::Literal(text) if text == given => {}
                Segment::Variable(name) if !given.is_empty() => bindings.push((name.clone(), given.clone())),
                _ => return None,
            }
        }
        (self.segments.len() == path.len()).then_some(bindings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_bind_segments_and_prefer_literals() {
        let template = |text| Template::parse(text).unwrap();
        let path = ["customers".to_owned(), "C/1".to_owned()];
        assert_eq!(template("/customers/{$id}").bind(&path), Some(vec![("id".to_owned(), "C/1".to_owned())]));
        for other in ["/customers", "/customers/{$id}/orders", "/orders/{$id}"] {
            assert_eq!(template(other).bind(&path), None, "{other}");
        }
        assert!(template("/a/{$x}").clashes_with(&template("/a/{$y}")));
        assert!(!template("/a/{$x}").clashes_with(&template("/a/new")));
        assert!(template("/a/new").precedence() < template("/a/{$x}").precedence());
        for invalid in ["", "a", "/", "/a//b", "/a/{id}", "/a/x{$id}", "/.."] {
            assert!(Template::parse(invalid).is_err(), "{invalid}");
        }
    }
}
