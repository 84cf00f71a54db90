//! Finds circles of imports between the files of a crate: files that cannot be understood one after the other.
//!
//! A file imports another one when it names an item that is defined there, in a `use` declaration or in a path such as
//! `crate::error::fail`. Re-exports are followed to the definition. A `mod.rs` or a crate root and the files of its
//! folder may import each other, because to everybody else the folder is one module; but a circle that leaves the
//! folder counts. Reads text and expands no macros.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The path of a module within its crate; empty for the root.
type Module = Vec<String>;

/// What a source file says about other files.
#[derive(Default)]
struct Source {
    /// Names that `use` declarations bring into the file, each with its path.
    names: Vec<(String, Vec<String>)>,
    /// The names among them that the file re-exports.
    exported: BTreeSet<String>,
    /// Paths in the code that begin with `crate`, `super` or `self`.
    paths: Vec<Vec<String>>,
}

/// The circles among the files below a `src` folder. Each has the paths of its files, without the ending, in order.
///
/// Programs in `src/bin`, files that end in `_test.rs` and test modules at the end of a file are left out.
#[must_use]
pub fn circles(src: &Path) -> Vec<Vec<String>> {
    let mut sources = BTreeMap::new();
    read(src, &Vec::new(), &mut sources);
    circles_of(&sources)
}

/// The imports between the files below a `src` folder: the importing file and the imported one, named as in [`circles`].
#[must_use]
pub fn edges(src: &Path) -> Vec<(String, String)> {
    let mut sources = BTreeMap::new();
    read(src, &Vec::new(), &mut sources);
    let imports = import_graph(&sources, true);
    imports.iter().flat_map(|(from, all)| all.iter().map(|to| (from.join("/"), to.join("/")))).collect()
}

fn read(folder: &Path, module: &Module, sources: &mut BTreeMap<Module, Source>) {
    let has_library = folder.join("lib.rs").exists();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let below = |name: &str| module.iter().cloned().chain([name.to_owned()]).collect();
        if path.is_dir() {
            if name != "bin" {
                read(&path, &below(&name), sources);
            }
            continue;
        }
        let place = match name.strip_suffix(".rs") {
            Some("mod" | "lib") => module.clone(),
            Some("main") if !has_library => module.clone(),
            Some("main") | None => continue,
            Some(name) if name.ends_with("_test") => continue,
            Some(name) => below(name),
        };
        sources.insert(place, parse(&fs::read_to_string(&path).unwrap_or_default()));
    }
}

/// The words and marks of a source text, without comments, literals and the test module at its end.
fn tokens(text: &str) -> Vec<&str> {
    let text = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let is_word = |c: char| c.is_alphanumeric() || c == '_';
        let length = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if let Some(length) = literal(rest) {
            length
        } else if is_word(first) {
            let length = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
            found.push(&rest[..length]);
            length
        } else {
            let length = if rest.starts_with("::") { 2 } else { first.len_utf8() };
            if !first.is_whitespace() {
                found.push(&rest[..length]);
            }
            length
        };
        rest = &rest[length..];
    }
    found
}

/// The length of the string or character literal that a text begins with.
fn literal(text: &str) -> Option<usize> {
    if let Some(raw) = text.strip_prefix('b').unwrap_or(text).strip_prefix('r') {
        let marks = raw.len() - raw.trim_start_matches('#').len();
        if raw[marks..].starts_with('"') {
            let start = text.len() - raw.len() + marks + 1;
            let end = format!("\"{}", &raw[..marks]);
            return Some(text[start..].find(&end).map_or(text.len(), |at| start + at + end.len()));
        }
    }
    let mut chars = text.char_indices();
    match chars.next()?.1 {
        '"' => {
            while let Some((at, c)) = chars.next() {
                match c {
                    '\\' => drop(chars.next()),
                    '"' => return Some(at + 1),
                    _ => {}
                }
            }
            Some(text.len())
        }
        // Otherwise it is a lifetime.
        '\'' => match (chars.next()?.1, chars.next()?) {
            ('\\', (at, _)) => Some(at + 1 + text[at + 1..].find('\'')? + 1),
            (_, (at, '\'')) => Some(at + 1),
            _ => None,
        },
        _ => None,
    }
}

fn parse(text: &str) -> Source {
    let tokens = tokens(text);
    let mut source = Source::default();
    let mut at = 0;
    while at < tokens.len() {
        match tokens[at] {
            // `use<'a>` is part of a type.
            "use" if tokens.get(at + 1) != Some(&"<") => {
                let is_export = at > 0 && ["pub", ")"].contains(&tokens[at - 1]);
                let known = source.names.len();
                at = use_tree(&tokens, at + 1, &[], &mut source.names);
                source
                    .exported
                    .extend(source.names[known..].iter().filter(|_| is_export).map(|(name, _)| name.clone()));
            }
            "crate" | "super" | "self" if tokens.get(at + 1) == Some(&"::") => {
                let mut path = vec![tokens[at].to_owned()];
                while let (Some(&"::"), Some(next)) = (tokens.get(at + 1), tokens.get(at + 2)) {
                    path.push((*next).to_owned());
                    at += 2;
                }
                source.paths.push(path);
                at += 1;
            }
            _ => at += 1,
        }
    }
    source
}

/// Reads a part of a `use` declaration, up to the comma, brace or semicolon behind it. Returns the place of that.
fn use_tree(tokens: &[&str], mut at: usize, before: &[String], names: &mut Vec<(String, Vec<String>)>) -> usize {
    let mut path = before.to_vec();
    let mut alias = None;
    while let Some(token) = tokens.get(at) {
        match *token {
            "::" => {}
            "{" => {
                while !matches!(tokens.get(at), Some(&"}") | None) {
                    at = use_tree(tokens, at + 1, &path, names);
                }
                return at + 1;
            }
            "as" => {
                alias = tokens.get(at + 1).map(|name| (*name).to_owned());
                at += 1;
            }
            "," | "}" | ";" => break,
            name => path.push(name.to_owned()),
        }
        at += 1;
    }
    if path.len() > 1 && path.last().is_some_and(|last| last == "self") {
        path.pop();
    }
    if path.len() > before.len() || alias.is_some() {
        names.push((alias.or_else(|| path.last().cloned()).unwrap_or_default(), path));
    }
    at
}

/// The module that defines the item at a path, as seen from another module. `None` for items of other crates.
fn definition(sources: &BTreeMap<Module, Source>, from: &Module, path: &[String], hops: usize) -> Option<Module> {
    let mut rest = path;
    let mut module = from.clone();
    match path.first()?.as_str() {
        "crate" => (module, rest) = (Module::new(), &path[1..]),
        "self" | "super" => {
            while let Some((first, behind)) =
                rest.split_first().filter(|(first, _)| *first == "self" || *first == "super")
            {
                if first == "super" {
                    module.pop();
                }
                rest = behind;
            }
        }
        first => {
            let part: Module = from.iter().cloned().chain([first.to_owned()]).collect();
            sources.get(&part)?;
        }
    }
    while let Some((first, behind)) = rest.split_first() {
        module.push(first.clone());
        if !sources.contains_key(&module) {
            module.pop();
            break;
        }
        rest = behind;
    }
    let Some((name, behind)) = rest.split_first() else { return Some(module) };
    let imported = sources.get(&module).and_then(|source| source.names.iter().find(|(known, _)| known == name));
    match imported {
        // A name can be imported by a path that ends in itself.
        Some((_, path)) if hops > 0 => definition(sources, &module, &[path, behind].concat(), hops - 1),
        _ => Some(module),
    }
}

fn circles_of(sources: &BTreeMap<Module, Source>) -> Vec<Vec<String>> {
    let is_one_folder = |circle: &Vec<Module>| circle.iter().all(|member| member.starts_with(&circle[0]));
    let through_folders = components(sources, true).into_iter().filter(|circle| !is_one_folder(circle));
    let mut circles: BTreeSet<Vec<Module>> = through_folders.collect();
    let is_new = |circle: &Vec<Module>| !circles.iter().any(|known| known.contains(&circle[0]));
    let between_files: Vec<Vec<Module>> = components(sources, false).into_iter().filter(is_new).collect();
    circles.extend(between_files);
    circles.iter().map(|circle| circle.iter().map(|member| member.join("/")).collect()).collect()
}

/// What each module imports. `into_folders` counts what a module uses from its own folder.
fn import_graph(sources: &BTreeMap<Module, Source>, into_folders: bool) -> BTreeMap<Module, BTreeSet<Module>> {
    let imports_of = |(module, source): (&Module, &Source)| {
        let names = source.names.iter().map(|(name, path)| (path, source.exported.contains(name)));
        let import = |(path, is_export): (&Vec<String>, bool)| {
            let found = definition(sources, module, path, 8).filter(|found| found != module)?;
            (!found.starts_with(module) || into_folders && !is_export).then_some(found)
        };
        let found = names.chain(source.paths.iter().map(|path| (path, false))).filter_map(import);
        (module.clone(), found.collect::<BTreeSet<Module>>())
    };
    sources.iter().map(imports_of).collect()
}

/// The sets of modules that all reach each other.
fn components(sources: &BTreeMap<Module, Source>, into_folders: bool) -> BTreeSet<Vec<Module>> {
    let imports = import_graph(sources, into_folders);
    let reachable = |from: &Module| {
        let (mut found, mut next) = (BTreeSet::new(), vec![from]);
        while let Some(module) = next.pop() {
            next.extend(imports.get(module).into_iter().flatten().filter(|module| found.insert((*module).clone())));
        }
        found
    };
    let reached: BTreeMap<&Module, BTreeSet<Module>> = imports.keys().map(|from| (from, reachable(from))).collect();
    let mut circles = BTreeSet::new();
    for (module, found) in &reached {
        if found.contains(*module) {
            let members = found.iter().filter(|other| reached[other].contains(*module));
            circles.insert(members.cloned().collect());
        }
    }
    circles
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(files: &[(&str, &str)]) -> Vec<Vec<String>> {
        let module = |path: &str| path.split('/').filter(|part| !part.is_empty()).map(str::to_owned).collect();
        circles_of(&files.iter().map(|(path, text)| (module(path), parse(text))).collect())
    }

    #[test]
    fn imports_in_a_circle_are_found_in_every_form() {
        for (one, other) in [
            ("use crate::b::Item;", "use crate::a::{self, Other as Renamed};"),
            ("use super::{b::{Item, More}, c};", "fn f() { crate::a::call(); }"),
            ("use crate::Item;", "const QUOTE: char = '\"'; use super::a::X;"),
        ] {
            let files = [("", "mod a; mod b; mod c; pub use b::Item;"), ("a", one), ("b", other), ("c", "")];
            assert_eq!(found(&files), [["a", "b"]], "{one} {other}");
        }
    }

    #[test]
    fn a_folder_and_its_files_are_one_module() {
        let files = [
            ("x", "mod y; pub use y::Part; pub struct Whole;"),
            ("x/y", "use super::Whole;"),
            ("z", "use crate::x::Part;"),
        ];
        assert_eq!(found(&files), Vec::<Vec<String>>::new());
    }

    #[test]
    fn a_circle_through_the_files_of_a_folder_is_found() {
        let files = |x| [("x", x), ("x/y", "use crate::z::Driver;"), ("z", "use crate::x::Whole;")];
        assert_eq!(found(&files("mod y; use y::Part; pub struct Whole;")), [["x", "x/y", "z"]]);
        assert_eq!(found(&files("mod y; pub use y::Part; pub struct Whole;")), Vec::<Vec<String>>::new());
    }

    #[test]
    fn comments_strings_and_tests_import_nothing() {
        let quiet = "// use crate::a::X;\nconst A: &str = \"crate::a::x\"; const B: &str = r#\"crate::a\"#;\n#[cfg(test)]\nmod tests {\nuse crate::a::X;\n}";
        assert_eq!(found(&[("a", "use crate::b::Y;"), ("b", quiet)]), Vec::<Vec<String>>::new());
    }
}
