//! Path templates such as `/customers/{$customer}/orders`, `/letters/{$id}.json` and `/files/{$path=.+}`.

use crate::limits::TEMPLATE_REGEX_BYTES_MAX;
use regex::{Regex, RegexBuilder};

#[derive(Clone, Debug)]
enum Segment {
    Literal(String),
    Variable(String),
    Pattern(Pattern),
}

/// A segment with a regular expression, or with text beside its variables.
#[derive(Clone, Debug)]
struct Pattern {
    /// Its groups are named by the positions of the variables, so equal patterns have equal texts.
    regex: Regex,
    variables: Vec<String>,
    /// It is the last segment, and matches the rest of a path.
    is_wildcard: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Template {
    text: String,
    segments: Vec<Segment>,
}

/// How closely a template describes its paths. Of those that match, the smallest is the most specific.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Specificity {
    /// For a wildcard: the more segments precede it, the smaller.
    pub(crate) wildcard: Option<std::cmp::Reverse<usize>>,
    /// From left to right, plain text comes before patterns, and those before variables.
    pub(crate) segments: Vec<u8>,
}

enum Part<'a> {
    Text(&'a str),
    Variable { name: &'a str, regex: Option<&'a str> },
}

/// Splits a path into the parts of each segment. A regular expression may contain slashes and braces.
fn split(mut path: &str) -> Result<Vec<Vec<Part<'_>>>, String> {
    let mut segments = Vec::new();
    let mut parts = Vec::new();
    while !path.is_empty() {
        let end = if let Some(rest) = path.strip_prefix('/') {
            segments.push(std::mem::take(&mut parts));
            path.len() - rest.len()
        } else if path.starts_with('{') {
            let mut depth = 0;
            let closing = path.find(|character| {
                depth += i32::from(character == '{') - i32::from(character == '}');
                depth == 0
            });
            let closing = closing.ok_or("a brace is not closed")?;
            let inner = path[1..closing].trim().strip_prefix('$').ok_or("a variable is written {$name}")?;
            let (name, regex) = inner.split_once('=').map_or((inner, None), |(name, regex)| (name, Some(regex.trim())));
            parts.push(Part::Variable { name: name.trim(), regex });
            closing + 1
        } else {
            let end = path.find(['/', '{']).unwrap_or(path.len());
            parts.push(Part::Text(&path[..end]));
            end
        };
        path = &path[end..];
    }
    segments.extend((!parts.is_empty()).then_some(parts));
    Ok(segments)
}

fn compile(regex: &str) -> Result<Regex, String> {
    let built = RegexBuilder::new(regex).dot_matches_new_line(true).size_limit(TEMPLATE_REGEX_BYTES_MAX).build();
    built.map_err(|error| format!("its regular expression: {}", error.to_string().lines().last().unwrap_or_default()))
}

/// Text may be written as in a URL. A `%` that begins no escape stands for itself.
fn decoded(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8().unwrap_or(text.into()).into_owned()
}

fn segment(parts: &[Part<'_>], is_last: bool) -> Result<Segment, String> {
    if parts.iter().any(|part| matches!(part, Part::Text(text) if text.contains(['}', '?', '#']))) {
        return Err("a segment must be plain text or {$name}".to_owned());
    }
    match parts {
        [] | [Part::Text("." | "..")] => return Err("a segment cannot be empty, . or ..".to_owned()),
        [Part::Text(text)] => return Ok(Segment::Literal(decoded(text))),
        [Part::Variable { name, regex: None }] => return Ok(Segment::Variable((*name).to_owned())),
        _ => {}
    }
    let mut whole = String::new();
    let mut variables = Vec::new();
    let mut spans = false;
    for part in parts {
        match part {
            Part::Text(text) => whole += &regex::escape(&decoded(text)),
            Part::Variable { name, regex } => {
                if let Some(regex) = regex {
                    compile(regex)?;
                    spans |=
                        regex.contains(".+") || regex.contains(".*") || regex.contains('/') && !regex.contains("[^");
                }
                whole += &format!("(?<v{}>{})", variables.len(), regex.unwrap_or(".+"));
                variables.push((*name).to_owned());
            }
        }
    }
    Ok(Segment::Pattern(Pattern { regex: compile(&format!("^{whole}$"))?, variables, is_wildcard: spans && is_last }))
}

impl Segment {
    fn shape(&self) -> (u8, &str) {
        match self {
            Self::Literal(text) => (0, text),
            Self::Pattern(pattern) => (1, pattern.regex.as_str()),
            Self::Variable(_) => (2, ""),
        }
    }

    fn bind(&self, given: &str, bindings: &mut Vec<(String, String)>) -> Option<()> {
        match self {
            Self::Literal(text) => return (text == given).then_some(()),
            Self::Variable(_) if given.is_empty() => return None,
            Self::Variable(name) => bindings.push((name.clone(), given.to_owned())),
            Self::Pattern(pattern) => {
                let groups = pattern.regex.captures(given)?;
                for (position, name) in pattern.variables.iter().enumerate() {
                    bindings.push((name.clone(), groups.name(&format!("v{position}"))?.as_str().to_owned()));
                }
            }
        }
        Some(())
    }
}

impl Template {
    /// Parses a template below `mount`, which is empty or a path without a final slash. The error is the rule that the
    /// text breaks.
    pub(crate) fn parse(mount: &str, text: &str) -> Result<Self, String> {
        let text = format!("{mount}/{}", text.strip_prefix('/').unwrap_or(text));
        let parts = split(text.strip_prefix('/').ok_or("the path of its application must begin with /")?)?;
        let segments = parts.iter().enumerate().map(|(position, it)| segment(it, position + 1 == parts.len()));
        let template = Self { segments: segments.collect::<Result<_, _>>()?, text: text.clone() };
        let mut seen = std::collections::HashSet::new();
        if let Some(name) = template.variables().find(|name| !seen.insert(*name)) {
            return Err(format!("${name} occurs more than once"));
        }
        Ok(template)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// The template with `{name}` for each variable, as OpenAPI writes it.
    pub(crate) fn to_openapi(&self) -> String {
        let part = |part: &Part<'_>| match part {
            Part::Text(text) => (*text).to_owned(),
            Part::Variable { name, .. } => format!("{{{name}}}"),
        };
        let segments = split(&self.text[1..]).unwrap_or_default();
        format!("/{}", segments.iter().map(|it| it.iter().map(part).collect()).collect::<Vec<String>>().join("/"))
    }

    pub(crate) fn variables(&self) -> impl Iterator<Item = &str> {
        let names = self.segments.iter().flat_map(|segment| match segment {
            Segment::Literal(_) => &[],
            Segment::Variable(name) => std::slice::from_ref(name),
            Segment::Pattern(pattern) => &pattern.variables[..],
        });
        names.map(String::as_str)
    }

    fn is_wildcard(&self) -> bool {
        matches!(self.segments.last(), Some(Segment::Pattern(pattern)) if pattern.is_wildcard)
    }

    /// Whether both match exactly the same paths, so that neither is more specific.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.segments.iter().map(Segment::shape).eq(other.segments.iter().map(Segment::shape))
    }

    /// Whether some path may match both.
    pub(crate) fn may_overlap(&self, other: &Self) -> bool {
        let differ =
            |pair: (&Segment, &Segment)| matches!(pair, (Segment::Literal(one), Segment::Literal(two)) if one != two);
        (self.segments.len() == other.segments.len() || self.is_wildcard() || other.is_wildcard())
            && !self.segments.iter().zip(&other.segments).any(differ)
    }

    pub(crate) fn specificity(&self) -> Specificity {
        Specificity {
            wildcard: self.is_wildcard().then_some(std::cmp::Reverse(self.segments.len())),
            segments: self.segments.iter().map(|segment| segment.shape().0).collect(),
        }
    }

    /// The variables and their values, if the decoded segments of a path match.
    pub(crate) fn bind(&self, path: &[String]) -> Option<Vec<(String, String)>> {
        let single = self.segments.len() - usize::from(self.is_wildcard());
        if path.len() < single || path.len() > single && !self.is_wildcard() {
            return None;
        }
        let mut bindings = Vec::new();
        for (segment, given) in self.segments.iter().zip(&path[..single]) {
            segment.bind(given, &mut bindings)?;
        }
        if let Some(wildcard) = self.segments.get(single) {
            wildcard.bind(&path[single..].join("/"), &mut bindings)?;
        }
        Some(bindings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn template(text: &str) -> Template {
        Template::parse("", text).unwrap()
    }

    /// `|` separates the segments of the path.
    fn bound(text: &str, path: &str) -> Option<String> {
        let path: Vec<String> = path.split_terminator('|').map(str::to_owned).collect();
        Some(template(text).bind(&path)?.iter().map(|(name, value)| format!("{name}={value};")).collect())
    }

    #[test]
    fn templates_bind_segments_patterns_and_the_rest_of_a_path() {
        for (text, path, expected) in [
            ("/customers/{$id}", "customers|C/1", Some("id=C/1;")),
            ("customers/{ $id }/", "customers|1", Some("id=1;")),
            ("/customers/{$id}", "customers", None),
            ("/customers", "customers|1", None),
            ("/", "", Some("")),
            ("", "a", None),
            ("/{$id}.json", "a.b.json", Some("id=a.b;")),
            ("/{$id}.json", "a|b.json", None),
            ("/{$id}.json", "a-json", None),
            ("/{$year=[0-9]{4}}-{$rest}", "2026-1-2", Some("year=2026;rest=1-2;")),
            ("/{$id=a|b}", "ab", None),
            ("/{$id=[^/]+}", "a|b", None),
            ("/files/{$path=.+}", "files|a|b.png", Some("path=a/b.png;")),
            ("/files/{$path=.+}", "files", None),
            ("/files/{$path=.*}", "files", Some("path=;")),
        ] {
            assert_eq!(bound(text, path).as_deref(), expected, "{text} {path}");
        }
    }

    #[test]
    fn templates_are_compared_without_the_names_of_their_variables() {
        assert!(template("/a/{$x}").is_same(&template("a/{$y}/")));
        assert!(template("/{$x=.+}").is_same(&template("/{$y=.+}")));
        assert!(!template("/a/{$x}").is_same(&template("/a/new")));
        assert!(template("/a/{$x}").may_overlap(&template("/a/new")));
        assert!(template("/a/{$x=.+}").may_overlap(&template("/a/b/c")));
        assert!(!template("/a/{$x}").may_overlap(&template("/b/new")));
        assert_eq!(Template::parse("/m", "/{$a=[0-9]{2}}.xml").unwrap().to_openapi(), "/m/{a}.xml");
    }

    #[test]
    fn an_invalid_template_is_rejected() {
        for invalid in ["/a//b", "/a/{id}", "/a/{$id", "/a}", "/a?b", "/..", "/{$a}/{$a}", "/{$a=(}", "/{$a=)(}"] {
            assert!(Template::parse("", invalid).is_err(), "{invalid}");
        }
        assert!(Template::parse("é", "a").is_err());
        assert!(Template::parse("", "/{$a=((a{1000}){1000}){1000}}").is_err());
    }
}
