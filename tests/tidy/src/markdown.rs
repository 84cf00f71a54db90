//! Reads the links, anchors and prose of a Markdown page.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use std::collections::BTreeSet;

/// What the rules of the manual need to know about a page.
#[derive(Default, Debug)]
pub struct Page {
    /// The destinations of links and images, as written.
    pub links: Vec<String>,
    /// The anchors that GitHub generates for the headings.
    pub anchors: BTreeSet<String>,
    /// The text of each paragraph, heading, list item and table cell, without code.
    pub prose: Vec<String>,
}

impl Page {
    /// Parses Markdown as GitHub renders it, with tables.
    #[must_use]
    pub fn parse(markdown: &str) -> Page {
        let mut page = Page::default();
        let mut prose = String::new();
        let mut heading = String::new();
        for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(dest_url.into_string());
                }
                Event::Start(Tag::Heading { .. }) => heading.clear(),
                Event::Text(text) => {
                    prose.push_str(&text);
                    heading.push_str(&text);
                }
                Event::Code(code) => {
                    prose.push('…');
                    heading.push_str(&code);
                }
                Event::SoftBreak => prose.push(' '),
                Event::End(TagEnd::CodeBlock) => prose.clear(),
                Event::End(TagEnd::Heading(_)) => {
                    page.add_anchor(&heading);
                    page.prose.push(std::mem::take(&mut prose));
                }
                Event::End(TagEnd::Paragraph | TagEnd::Item | TagEnd::TableCell) => {
                    page.prose.push(std::mem::take(&mut prose));
                }
                _ => {}
            }
        }
        page
    }

    fn add_anchor(&mut self, heading: &str) {
        let mut slug = heading.to_lowercase().replace(' ', "-");
        slug.retain(|character| character.is_alphanumeric() || "-_".contains(character));
        let mut anchor = slug.clone();
        let mut repeats = 0;
        while !self.anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchors_are_those_that_github_generates() {
        let page = Page::parse("# Use `--at`, or not?\n\n## Limits\n\n```sh\n# a comment\n```\n\n## Limits\n");
        assert_eq!(Vec::from_iter(page.anchors), ["limits", "limits-1", "use---at-or-not"]);
    }

    #[test]
    fn code_is_neither_prose_nor_a_link() {
        let page = Page::parse("See [a\nb](c.md#d) and `[e](f)`.\n\n```\n$g[1](2)\n```\n");
        assert_eq!(page.links, ["c.md#d"]);
        assert_eq!(page.prose, ["See a b and …."]);
    }

    #[test]
    fn a_link_with_a_space_in_its_destination_remains_in_the_prose() {
        assert_eq!(Page::parse("See [a](b- c.md).\n").prose, ["See [a](b- c.md)."]);
    }
}
