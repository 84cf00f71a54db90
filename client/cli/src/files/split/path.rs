//! The path to the elements that become documents: `/feed/entry`. JSON has the paths that queries see: `/array/_` for
//! the items of an array, `/map/orders/_` for those of a member.

use std::str::FromStr;

/// A path from the root. Names without a prefix stand for elements of any namespace, and `*` for all.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SplitPath(Vec<String>);

impl FromStr for SplitPath {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let steps = text.strip_prefix('/').ok_or("the path must start at the root, as in /feed/entry")?;
        let steps: Vec<String> = steps.split('/').map(str::to_owned).collect();
        if steps.iter().any(String::is_empty) {
            return Err("each slash must be followed by a name, as in /feed/entry");
        }
        if steps.iter().any(|step| step.contains(['[', ']', '@', '(', '{', ' '])) {
            return Err("the path may contain only names and *, as in /feed/entry");
        }
        Ok(Self(steps))
    }
}

impl SplitPath {
    #[must_use]
    pub fn text(&self) -> String {
        self.0.iter().map(|step| format!("/{step}")).collect()
    }
}

/// Follows a file along the path.
#[derive(Debug)]
pub struct Walk<'a> {
    path: &'a SplitPath,
    depth: usize,
    /// How many of the open elements are on the path, from the root on.
    on_path: usize,
}

impl<'a> Walk<'a> {
    #[must_use]
    pub fn new(path: &'a SplitPath) -> Self {
        Self { path, depth: 0, on_path: 0 }
    }

    /// Goes into an element. Returns whether it is a document.
    pub fn open(&mut self, name: &str) -> bool {
        let fits = |step: &String| {
            step == "*"
                || step == name
                || (!step.contains(':') && name.rsplit_once(':').is_some_and(|(_, n)| n == step))
        };
        if self.depth == self.on_path && self.path.0.get(self.depth).is_some_and(fits) {
            self.on_path += 1;
        }
        self.depth += 1;
        self.on_path == self.path.0.len() && self.depth == self.on_path
    }

    pub fn close(&mut self) {
        self.depth = self.depth.saturating_sub(1);
        self.on_path = self.on_path.min(self.depth);
    }

    /// How many elements are open.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.depth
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
            if step == "." { walk.close() } else { found.push((step, walk.open(step))) }
        }
        let yes: Vec<usize> = found.iter().enumerate().filter(|(_, (_, fits))| *fits).map(|(at, _)| at).collect();
        assert_eq!(yes, [2, 6], "{found:?}");
        let path: SplitPath = "/*/a:b".parse().unwrap();
        let mut walk = Walk::new(&path);
        assert!(!walk.open("x") && !walk.open("b"));
        walk.close();
        assert!(walk.open("a:b"));
    }

    #[test]
    fn a_path_of_another_kind_is_refused_with_the_rule() {
        for text in ["feed/entry", "//entry", "/feed/entry[1]", "/feed/@id", "/", ""] {
            assert!(text.parse::<SplitPath>().unwrap_err().contains("/feed/entry"), "{text}");
        }
        assert_eq!("/a/b".parse::<SplitPath>().unwrap().text(), "/a/b");
    }
}
