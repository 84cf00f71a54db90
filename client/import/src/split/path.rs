//! The path to the elements that become documents: `/feed/entry`. JSON has the paths that queries see: `/array/_` for
//! the items of an array, `/map/orders/_` for those of a member.

use phoenixmldb_xdm::json::key_of;
use phoenixmldb_xdm::limits::XML_DEPTH_MAX;
use std::str::FromStr;

/// A path from the root. `name` and `*:name` stand for elements of any namespace, `Q{uri}name` for those of one,
/// `prefix:name` for those that the file spells so, and `*` for all.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SplitPath(Vec<Step>);

#[derive(Clone, PartialEq, Eq, Debug)]
struct Step {
    /// The URI of `Q{uri}name`.
    namespace: Option<String>,
    name: String,
}

impl FromStr for SplitPath {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut rest = Some(text.strip_prefix('/').ok_or("the path must start at the root, as in /feed/entry")?);
        let mut steps = Vec::new();
        while let Some(text) = rest {
            let (namespace, text) = match text.strip_prefix("Q{").and_then(|inner| inner.split_once('}')) {
                Some((uri, behind)) => (Some(uri.trim().to_owned()), behind),
                None => (None, text.strip_prefix("*:").unwrap_or(text)),
            };
            let (name, behind) = text.split_once('/').map_or((text, None), |(name, behind)| (name, Some(behind)));
            if name.is_empty() {
                return Err("each slash must be followed by a name, as in /feed/entry");
            }
            if name.contains(['[', ']', '@', '(', '{', ' ']) {
                return Err("the path may contain only names and *, as in /feed/entry; write a JSON key as queries \
                            do, such as _x0040_graph for @graph and a_x0020_b for \"a b\"");
            }
            steps.push(Step { namespace, name: name.to_owned() });
            if steps.len() > XML_DEPTH_MAX {
                return Err("the path has more steps than a document can have levels");
            }
            rest = behind;
        }
        Ok(Self(steps))
    }
}

impl SplitPath {
    /// The name in the last step.
    pub(crate) fn last_name(&self) -> &str {
        self.0.last().map_or("", |step| &step.name)
    }

    /// The path in a form that parses to an equal one.
    #[must_use]
    pub fn text(&self) -> String {
        let written = |Step { namespace, name }: &Step| match namespace {
            Some(uri) => format!("/Q{{{uri}}}{name}"),
            None => format!("/{name}"),
        };
        self.0.iter().map(written).collect()
    }
}

/// Follows a file along the path.
#[derive(Clone, Debug)]
pub(crate) struct Walk<'a> {
    path: &'a SplitPath,
    depth: usize,
    /// How many of the open elements are on the path, from the root on.
    on_path: usize,
}

impl<'a> Walk<'a> {
    #[must_use]
    pub(crate) fn new(path: &'a SplitPath) -> Self {
        Self { path, depth: 0, on_path: 0 }
    }

    /// Goes into an element with this name as written. `is_in` tells whether the element is in a namespace, and is
    /// asked only if the path depends on it. Returns whether the element is a document.
    pub(crate) fn open(&mut self, name: &str, is_in: impl FnOnce(&str) -> bool) -> bool {
        let local = name.rsplit_once(':').map_or(name, |(_, local)| local);
        self.enter(|step| {
            ["*", name, local].contains(&step.name.as_str()) && step.namespace.as_deref().is_none_or(is_in)
        })
    }

    /// As [`Self::open`], for a JSON value with this key.
    pub(crate) fn open_json(&mut self, key: &str) -> bool {
        self.enter(|step| {
            (step.name == "*" || key_of(&step.name) == key) && step.namespace.as_deref().is_none_or(str::is_empty)
        })
    }

    fn enter(&mut self, fits: impl FnOnce(&Step) -> bool) -> bool {
        if self.depth == self.on_path && self.path.0.get(self.depth).is_some_and(fits) {
            self.on_path += 1;
        }
        self.depth += 1;
        self.on_path == self.path.0.len() && self.depth == self.on_path
    }

    pub(crate) fn close(&mut self) {
        self.depth = self.depth.saturating_sub(1);
        self.on_path = self.on_path.min(self.depth);
    }

    /// Whether all open elements are on the path.
    #[must_use]
    pub(crate) fn is_on_path(&self) -> bool {
        self.depth == self.on_path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_finds_elements_at_its_depth() {
        let path: SplitPath = "/feed/entry".parse().unwrap();
        let mut walk = Walk::new(&path);
        let mut found = Vec::new();
        for step in "feed title . atom:entry entry . . a entry . . entry".split(' ') {
            if step == "." { walk.close() } else { found.push((step, walk.open(step, |_| false))) }
        }
        let yes: Vec<usize> = found.iter().enumerate().filter(|(_, (_, fits))| *fits).map(|(at, _)| at).collect();
        assert_eq!(yes, [2, 6], "{found:?}");
        let path: SplitPath = "/*/a:b".parse().unwrap();
        let mut walk = Walk::new(&path);
        assert!(!walk.open("x", |_| false) && !walk.open("b", |_| false));
        walk.close();
        assert!(walk.open("a:b", |_| false));
    }

    #[test]
    fn a_path_of_another_kind_is_refused_with_the_rule() {
        for text in ["feed/entry", "//entry", "/feed/entry[1]", "/feed/@id", "/", ""] {
            assert!(text.parse::<SplitPath>().unwrap_err().contains("/feed/entry"), "{text}");
        }
        assert_eq!("/a/b".parse::<SplitPath>().unwrap().text(), "/a/b");
        assert_eq!("/Q{http://a/b}a/*:b".parse::<SplitPath>().unwrap().text(), "/Q{http://a/b}a/b");
    }
}
