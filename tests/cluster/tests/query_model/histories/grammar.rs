//! Generates text from the rules in `grammar.txt`.
//!
//! A rule is a name, followed by one indented line for each alternative. `3: ` before an alternative is its weight.
//! For JSON containers, the rule `name/json` replaces the rule `name`.
//!
//! | notation | expands to |
//! |---|---|
//! | `«name»` | an alternative of that rule |
//! | `«a\|b\|»` | `a`, `b` or nothing |
//! | `«1..9»` | an integer in that inclusive range |
//! | `«3*a»` | three expansions of `a` |

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;

pub(super) struct Grammar {
    rules: BTreeMap<&'static str, Vec<&'static str>>,
    pub(super) random: SmallRng,
}

impl Grammar {
    pub(super) fn new(seed: u64, is_json: bool) -> Self {
        let mut rules: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        let mut name = "";
        for line in include_str!("grammar.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if let Some(alternative) = line.strip_prefix("    ") {
                let (weight, text) = counted(alternative, ": ").unwrap_or((1, alternative));
                rules.entry(name).or_default().extend(std::iter::repeat_n(text, weight));
            } else {
                name = line.strip_suffix("/json").filter(|_| is_json).unwrap_or(line);
                rules.remove(name);
            }
        }
        Self { rules, random: SmallRng::seed_from_u64(seed) }
    }

    /// Expands a random alternative of a rule.
    pub(super) fn one(&mut self, rule: &str) -> String {
        let alternatives = self.rules.get(rule).unwrap_or_else(|| panic!("the grammar has no rule {rule}"));
        let template = *alternatives.choose(&mut self.random).unwrap();
        self.expand(template)
    }

    /// Expands every alternative of a rule.
    pub(super) fn each(&mut self, rule: &str) -> Vec<String> {
        self.rules[rule].clone().into_iter().map(|template| self.expand(template)).collect()
    }

    pub(super) fn expand(&mut self, mut template: &str) -> String {
        let mut text = String::new();
        while let Some((before, opened)) = template.split_once('«') {
            let (choices, after) = split_choices(opened);
            text += before;
            text += &self.choose(&choices);
            template = after;
        }
        text + template
    }

    fn choose(&mut self, choices: &[&str]) -> String {
        let choice = *choices.choose(&mut self.random).unwrap();
        if choices.len() > 1 {
            self.expand(choice)
        } else if let Some((count, template)) = counted(choice, "*") {
            (0..count).map(|_| self.expand(template)).collect()
        } else if let Some((low, high)) = choice.split_once("..") {
            self.random.random_range(low.parse::<i32>().unwrap()..=high.parse().unwrap()).to_string()
        } else {
            self.one(choice)
        }
    }
}

fn counted<'a>(text: &'a str, separator: &str) -> Option<(usize, &'a str)> {
    let (count, rest) = text.split_once(separator)?;
    Some((count.parse().ok()?, rest))
}

/// Returns the choices up to the matching `»`, and the text after it.
fn split_choices(text: &str) -> (Vec<&str>, &str) {
    let mut choices = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    for (at, character) in text.char_indices() {
        match character {
            '|' | '»' if depth == 0 => {
                choices.push(&text[start..at]);
                start = at + character.len_utf8();
                if character == '»' {
                    return (choices, &text[start..]);
                }
            }
            '«' => depth += 1,
            '»' => depth -= 1,
            _ => {}
        }
    }
    panic!("the grammar does not close «{text}");
}
