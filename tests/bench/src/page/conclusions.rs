//! Reads `conclusions.md`, which holds the written conclusion of each section.
//!
//! Prose cannot follow the figures, so each conclusion names the commit whose run it describes. Above the figures of
//! any other commit, the page says that it needs a review.

use crate::markdown::paragraph;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;

/// Begins the notice above an outdated conclusion. `tests/bench/run` searches the page for it.
pub(super) const NEEDS_REVIEW: &str = "**This conclusion needs a review.**";

#[derive(Debug)]
struct Conclusion {
    commit: String,
    paragraphs: Vec<String>,
}

/// The conclusions, by the names of their parts.
#[derive(Debug)]
pub(crate) struct Conclusions(BTreeMap<String, Conclusion>);

impl Conclusions {
    /// Each conclusion follows a heading `## PART (COMMIT)`. The text before the first heading is a comment.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let mut conclusions = BTreeMap::new();
        let lines: String = text.lines().flat_map(|line| ["\n", line.trim_end()]).collect();
        for section in lines.split("\n## ").skip(1) {
            let (heading, body) = section.split_once('\n').unwrap_or((section, ""));
            let (part, commit) = heading
                .strip_suffix(')')
                .and_then(|heading| heading.split_once(" ("))
                .with_context(|| format!("the heading '## {heading}' does not have the form '## PART (COMMIT)'"))?;
            ensure!(super::SECTIONS.iter().any(|section| section.0 == part), "'{part}' is not a part");
            let paragraphs: Vec<String> = body.split("\n\n").map(paragraph).filter(|text| !text.is_empty()).collect();
            ensure!(!paragraphs.is_empty(), "the conclusion of {part} is empty");
            let conclusion = Conclusion { commit: commit.to_owned(), paragraphs };
            ensure!(conclusions.insert(part.to_owned(), conclusion).is_none(), "{part} has two conclusions");
        }
        Ok(Self(conclusions))
    }

    /// The paragraphs that open the section of a part, whose figures are those of `commit`.
    pub(super) fn blocks(&self, part: &str, commit: &str) -> Result<Vec<String>> {
        let found = self.0.get(part).with_context(|| format!("there is no conclusion '## {part} ({commit})'"))?;
        let notice = (found.commit != commit).then(|| {
            let written_for = &found.commit;
            paragraph(&format!(
                "{NEEDS_REVIEW} It was written for `{written_for}`, whereas the figures below are those of `{commit}`."
            ))
        });
        Ok(notice.into_iter().chain(found.paragraphs.iter().cloned()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_conclusion_is_current_only_for_its_own_commit() {
        let conclusions = Conclusions::parse("A comment.\r\n## idle (abc)\r\n\r\nOne\r\ntwo.\r\n \r\nThree.").unwrap();
        assert_eq!(conclusions.blocks("idle", "abc").unwrap(), ["One two.", "Three."]);
        for commit in ["def", "abc-dirty"] {
            let blocks = conclusions.blocks("idle", commit).unwrap();
            assert!(blocks[0].starts_with(NEEDS_REVIEW) && blocks[0].contains(commit), "{blocks:?}");
        }
        let error = conclusions.blocks("bulk", "abc").unwrap_err();
        assert_eq!(error.to_string(), "there is no conclusion '## bulk (abc)'");
    }

    #[test]
    fn mistakes_in_the_file_are_named() {
        for (text, expected) in [
            ("## idle\nText.", "does not have the form"),
            ("## idel (abc)\nText.", "'idel' is not a part"),
            ("## idle (abc)\n\n", "is empty"),
            ("## idle (abc)\nText.\n## idle (def)\nText.", "two conclusions"),
        ] {
            let error = Conclusions::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
