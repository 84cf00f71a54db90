//! The rules of the source tree: who may import whom, and what files, names and documents have to look like.
//!
//! If you change the table of imports, give the reason in the commit.

#![allow(clippy::unwrap_used)] // a broken checkout is a failed test

use phoenixmldb_tidy::markdown::Page;
use phoenixmldb_tidy::{imports, texts, vocabulary};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Most lines of a file before its tests. Files with more than `LINES_WARN` are printed as a note.
const LINES_MAX: usize = 800;
const LINES_WARN: usize = 500;

/// Most characters of a test's name: it says the promise, and a reader understands it at once.
const TEST_NAME_MAX: usize = 70;

/// Most words of a doc comment that only repeats a name.
const SHORT_COMMENT_WORDS: usize = 3;

/// Crates that others import. There the lint `missing_docs` holds, and a short comment is better than none.
const DOCUMENTED: &[&str] = &["client", "proto", "types", "xdm", "xquery"];

/// Which of our crates each crate may import.
const IMPORTS: &[(&str, &[&str])] = &[
    ("macros", &[]),
    ("memory", &[]),
    ("allocator", &["memory"]),
    ("types", &["macros"]),
    ("usage", &["types"]),
    ("tls", &["types"]),
    ("proto", &["types"]),
    ("raft", &["proto", "tls", "types"]),
    ("raft-rocks", &["raft", "types"]),
    ("access", &["types"]),
    ("oidc", &["access", "types"]),
    ("state", &["access", "types"]),
    ("placement", &["state", "types"]),
    ("controller", &["state", "placement", "raft", "proto", "types"]),
    ("config", &["access", "raft", "state", "types"]),
    (
        "process",
        &[
            "access",
            "config",
            "controller",
            "oidc",
            "state",
            "raft",
            "raft-rocks",
            "memory",
            "proto",
            "tls",
            "types",
            "usage",
        ],
    ),
    ("xdm", &["memory"]),
    ("xquery", &["xdm"]),
    ("schema", &["xquery", "xdm", "memory"]),
    ("store", &["xdm", "types"]),
    ("structure", &["xdm"]),
    ("engine", &["store", "types"]),
    ("shard", &["store", "xdm", "types"]),
    ("protocol", &["access", "shard", "store", "xquery", "xdm", "memory", "types"]),
    ("runtime", &["protocol", "xdm", "memory", "types"]),
    (
        "coordinator",
        &["access", "protocol", "runtime", "schema", "shard", "store", "structure", "xquery", "xdm", "memory", "types"],
    ),
    (
        "query",
        &[
            "access",
            "coordinator",
            "protocol",
            "runtime",
            "schema",
            "shard",
            "store",
            "structure",
            "xquery",
            "xdm",
            "memory",
            "types",
        ],
    ),
    ("columns", &["store", "structure", "xquery", "xdm"]),
    (
        "executor",
        &["columns", "protocol", "runtime", "shard", "store", "structure", "xquery", "xdm", "memory", "types"],
    ),
    (
        "node",
        &[
            "access",
            "coordinator",
            "executor",
            "protocol",
            "query",
            "runtime",
            "shard",
            "store",
            "structure",
            "engine",
            "xquery",
            "xdm",
            "raft",
            "raft-rocks",
            "memory",
            "proto",
            "types",
        ],
    ),
    ("client", &["proto", "tls", "types"]),
    ("backup", &["access", "bucket", "client", "status", "types"]),
    ("import", &["backup", "client", "status", "types", "xquery", "xdm"]),
    ("bucket", &[]),
    ("drills", &["client", "status", "types"]),
    ("http", &["access", "memory", "proto", "status", "types", "xdm", "xquery"]),
    (
        "server",
        &[
            "allocator",
            "backup",
            "client",
            "config",
            "http",
            "memory",
            "node",
            "process",
            "proto",
            "runtime",
            "types",
            "usage",
        ],
    ),
    ("status", &["proto", "types"]),
    ("local", &["client", "status"]),
    ("tui", &["client", "status", "types", "usage"]),
    (
        "cli",
        &[
            "access", "oidc", "client", "backup", "import", "drills", "local", "status", "types", "usage", "tui",
            "schema", "xquery", "xdm",
        ],
    ),
];

/// Libraries whose types stay behind a border, and the crates that may use them.
const BORDERS: &[(&str, &[&str])] = &[
    ("openraft", &["raft"]),
    ("rocksdb", &["raft-rocks", "engine"]),
    ("tikv-jemalloc-sys", &["allocator"]),
    ("tikv-jemallocator", &["allocator"]),
    ("ratatui", &["tui"]),
    ("crossterm", &["tui"]),
    ("rustls", &["tls", "bucket", "oidc"]),
    ("jsonwebtoken", &["oidc"]),
    ("object_store", &["bucket"]),
    ("age", &["backup"]),
    ("jsonschema", &["schema"]),
    ("xsd-schema", &["schema"]),
    ("tonic", &["proto", "raft", "controller", "process", "node", "http", "server", "client", "cli", "tui"]),
];

/// Circles of imports between the files of a crate that may stay, each with its reason. A name stands for a file or a whole
/// folder below `src`.
const NATURAL_CIRCLES: &[(&str, &[&str], &str)] = &[
    (
        "dataplane/xdm",
        &[
            "atomic",
            "axes",
            "budget",
            "error",
            "events",
            "facts",
            "flattened",
            "function",
            "item",
            "json_values",
            "node",
            "path_summary",
            "path_values",
            "sequence",
            "size",
            "tree",
            "types",
        ],
        "the data model is recursive: sequences hold functions, and functions hold sequences",
    ),
    (
        "dataplane/xquery",
        &["compile", "eval", "functions", "xslt"],
        "built-in functions call the evaluator, which calls them by the table that the compiler reads",
    ),
    ("dataplane/shard", &["command", "standby/command"], "a standby's command can carry any other command"),
    ("raft", &["groups", "heartbeat"], "the groups of a node start the thread that sends their heartbeats"),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

fn short(name: &str) -> Option<&str> {
    name.strip_prefix("phoenixmldb-")
}

#[test]
fn every_crate_imports_only_what_the_table_allows() {
    let metadata = cargo_metadata::MetadataCommand::new().current_dir(root()).no_deps().exec().unwrap();
    let table: BTreeMap<&str, BTreeSet<&str>> =
        IMPORTS.iter().map(|(name, imports)| (*name, imports.iter().copied().collect())).collect();
    for package in &metadata.packages {
        let name = short(&package.name).expect("our crates are named phoenixmldb-…");
        let in_tests_folder = package.manifest_path.as_str().contains("/tests/");
        for dependency in &package.dependencies {
            if dependency.kind != cargo_metadata::DependencyKind::Normal {
                continue;
            }
            if let Some(ours) = short(&dependency.name) {
                let allowed = in_tests_folder || table.get(name).is_some_and(|allowed| allowed.contains(ours));
                assert!(allowed, "{name} may not import {ours}");
            }
            for (foreign, allowed) in BORDERS {
                if dependency.name == *foreign {
                    assert!(in_tests_folder || allowed.contains(&name), "{foreign} may not be named in {name}");
                }
            }
        }
    }
}

/// Files that import each other in a circle can only be read, changed and tested together.
#[test]
fn files_do_not_import_each_other_in_circles() {
    let metadata = cargo_metadata::MetadataCommand::new().current_dir(root()).no_deps().exec().unwrap();
    let (mut circles, mut natural) = (Vec::new(), BTreeSet::new());
    for package in &metadata.packages {
        let folder = package.manifest_path.parent().unwrap().as_std_path();
        for circle in imports::circles(&folder.join("src")) {
            let is_listed = |(listed_folder, files, _): &(&str, &[&str], &str)| {
                let covers = |file: &String| {
                    files.iter().any(|listed| file == listed || file.starts_with(&format!("{listed}/")))
                };
                *listed_folder == name(folder) && circle.iter().all(covers)
            };
            match NATURAL_CIRCLES.iter().position(is_listed) {
                Some(place) => drop(natural.insert(place)),
                None => circles.push(format!("{}/src: {}", name(folder), circle.join(", "))),
            }
        }
    }
    assert!(circles.is_empty(), "move what these files share into a file of its own:\n{}", circles.join("\n"));
    assert_eq!(natural.len(), NATURAL_CIRCLES.len(), "a circle in the list is gone; delete its entry");
}

/// A dependency that nobody uses misleads readers of `Cargo.toml`.
#[test]
fn every_workspace_dependency_is_used() {
    let metadata = cargo_metadata::MetadataCommand::new().current_dir(root()).no_deps().exec().unwrap();
    let used: BTreeSet<&str> =
        metadata.packages.iter().flat_map(|package| &package.dependencies).map(|known| known.name.as_str()).collect();
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let (_, table) = manifest.split_once("\n[workspace.dependencies]\n").unwrap();
    let names = table.lines().take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once(" = "));
    for (name, _) in names.filter(|(name, _)| !name.starts_with('#')) {
        assert!(used.contains(name), "no crate uses {name}; remove it from [workspace.dependencies] in Cargo.toml");
    }
}

#[test]
fn only_the_allocator_may_contain_unsafe_code() {
    let metadata = cargo_metadata::MetadataCommand::new().current_dir(root()).no_deps().exec().unwrap();
    let has_own_lints = |package: &&cargo_metadata::Package| {
        !fs::read_to_string(&package.manifest_path).unwrap().contains("[lints]\nworkspace = true")
    };
    let exempt: Vec<&str> =
        metadata.packages.iter().filter(has_own_lints).map(|package| package.name.as_str()).collect();
    assert_eq!(exempt, ["phoenixmldb-allocator"]);
}

/// Development builds contain the planted bugs, so no server may have a way to enable one.
#[test]
fn only_the_simulation_plants_bugs() {
    let plants = |path: &&PathBuf| {
        let text = fs::read_to_string(path).unwrap();
        text.contains("planted::") && text.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| word == "plant")
    };
    let planting: Vec<String> = files(".rs").iter().filter(plants).map(|path| name(path)).collect();
    assert_eq!(planting, ["tests/sim/src/mutations.rs", "tests/tidy.rs"]);
}

/// Every third-party package in the build of `selection`, with its features.
fn features(selection: &str) -> BTreeSet<String> {
    let arguments = ["tree", "--locked", "--prefix=none", "--edges=normal,build,dev", "--format={p} {f}", selection];
    let output = std::process::Command::new(env!("CARGO")).args(arguments).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).unwrap();
    let packages = tree.lines().map(|line| line.trim_end_matches("(*)").trim_end());
    // Our crates matter only if they have features.
    packages
        .filter(|line| !(line.is_empty() || line.starts_with("phoenixmldb-") && line.ends_with(')')))
        .map(String::from)
        .collect()
}

#[test]
fn testing_one_crate_rebuilds_no_dependency() {
    let workspace = features("--workspace");
    let missing: Vec<_> = workspace.difference(&features("--package=phoenixmldb-features")).cloned().collect();
    assert!(missing.is_empty(), "add these, with their features, to tests/support/features/Cargo.toml: {missing:#?}");
}

/// With `autotests = false`, cargo silently ignores a file that `main.rs` does not declare.
#[test]
fn every_integration_test_file_is_part_of_its_binary() {
    for main in files("main.rs").iter().filter(|path| path.ends_with("tests/main.rs")) {
        let declared = fs::read_to_string(main).unwrap();
        for entry in fs::read_dir(main.parent().unwrap()).unwrap() {
            let path = entry.unwrap().path();
            let module = path.file_stem().unwrap().to_string_lossy();
            if path.extension().is_some_and(|extension| extension == "rs") && path != *main {
                assert!(declared.contains(&format!("\nmod {module};")), "{} lacks `mod {module};`", name(main));
            }
        }
    }
}

/// Features that are tested alone fail together.
#[test]
fn every_command_occurs_in_the_simulation_or_the_query_model() {
    /// Only a document of 64 MiB causes it, which tests/cluster/tests/large_documents.rs stores.
    const EXCEPTION: &str = "ShardCommand::Upload";
    let read = |file: &str| fs::read_to_string(root().join(file)).unwrap();
    let mut commands = BTreeSet::new();
    for (name, file) in [
        ("ShardCommand", "dataplane/shard/src/command.rs"),
        ("ContainerChange", "proto/types/src/control_request.rs"),
        ("ControlRequest", "proto/types/src/control_request.rs"),
    ] {
        let source = read(file);
        let body = source.split_once(&format!("pub enum {name} {{\n")).unwrap().1.split_once("\n}").unwrap().0;
        let variants =
            body.lines().filter_map(|line| line.strip_prefix("    ")?.split(|c: char| !c.is_alphabetic()).next());
        commands.extend(variants.filter(|variant| !variant.is_empty()).map(|variant| format!("{name}::{variant}")));
    }
    let mut listed = BTreeSet::from([EXCEPTION.to_owned()]);
    for line in read("tests/sim/operations.txt").lines().filter(|line| !line.starts_with('#')) {
        let (command, rest) = line.split_once(' ').unwrap();
        let (file, text) = rest.trim_start().split_once(' ').unwrap();
        assert!(file.starts_with("tests/sim/") || file.contains("/query_model/"), "{line}");
        assert!(read(file).contains(text.trim()), "{line}");
        listed.insert(command.to_owned());
    }
    assert_eq!(commands, listed, "add the command to the random tests, and then to tests/sim/operations.txt");
}

#[test]
fn every_test_that_is_left_to_ci_exists() {
    let sources: Vec<String> = files(".rs").iter().map(|path| fs::read_to_string(path).unwrap()).collect();
    let list = fs::read_to_string(root().join("tests/support/scale/ci-only.txt")).unwrap();
    for test in list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let declaration = format!("fn {}(", test.rsplit("::").next().unwrap());
        assert!(
            sources.iter().any(|source| source.contains(&declaration)),
            "tests/support/scale/ci-only.txt names {test}"
        );
    }
}

/// `alone()` cannot exclude tests in other processes, so nextest has to be told.
#[test]
fn nextest_isolates_the_cluster_tests_that_must_run_alone() {
    let calls_alone = |path: &&PathBuf| {
        let text = fs::read_to_string(path).unwrap();
        text.contains("alone().await") || text.contains("alone_if_long().await")
    };
    let sources = files(".rs");
    let modules: BTreeSet<String> = sources
        .iter()
        .filter(calls_alone)
        .filter_map(|path| Some(name(path).strip_prefix("tests/cluster/tests/")?.split(['/', '.']).next()?.to_owned()))
        .collect();
    let filter = format!("test(/^({})::/)", Vec::from_iter(modules).join("|"));
    let config = fs::read_to_string(root().join(".config/nextest.toml")).unwrap();
    assert!(config.contains(&filter), ".config/nextest.toml needs the filter {filter}");
}

/// All files with this ending, without build output.
fn files(ending: &str) -> Vec<PathBuf> {
    fn walk(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if path.is_dir() {
                if !name.starts_with('.') && !name.starts_with("target") {
                    walk(&path, ending, found);
                }
            } else if name.ends_with(ending) {
                found.push(path);
            }
        }
    }
    let mut found = Vec::new();
    walk(&root(), ending, &mut found);
    found.sort();
    found
}

fn name(path: &Path) -> String {
    path.strip_prefix(root()).unwrap().display().to_string()
}

#[test]
fn every_source_file_opens_with_a_description() {
    for path in files(".rs") {
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.starts_with("//!"), "{} does not open with //!", name(&path));
    }
}

#[test]
fn source_files_have_a_bounded_length() {
    for path in files(".rs") {
        let text = fs::read_to_string(&path).unwrap();
        let code = text.split("\n#[cfg(test)]\nmod ").next().unwrap_or_default().lines().count();
        let is_test = name(&path).contains("tests/") || name(&path).ends_with("_test.rs");
        if is_test {
            continue;
        }
        assert!(code <= LINES_MAX, "{} has {code} lines; {LINES_MAX} is the bound", name(&path));
        if code > LINES_WARN {
            println!("note: {} has {code} lines", name(&path));
        }
    }
}

#[test]
fn every_limit_has_a_unit_and_a_reason() {
    let units = [
        "_BYTES",
        "_MS",
        "_ENTRIES",
        "_S",
        "_US",
        "_MAX",
        "_MIN",
        "_DEFAULT",
        "_BITS",
        "_PERCENT",
        "_FACTOR",
        "_ATTEMPTS",
        "_ITEMS",
        "_PIECES",
        "_DOCUMENTS",
    ];
    for path in files("limits.rs") {
        let text = fs::read_to_string(&path).unwrap();
        let mut documented = false;
        for line in text.lines() {
            if line.starts_with("///") {
                documented = true;
            } else if let Some(rest) = line.strip_prefix("pub const ") {
                let constant = rest.split(':').next().unwrap_or_default();
                assert!(documented, "{}: {constant} has no reason", name(&path));
                assert!(units.iter().any(|unit| constant.contains(unit)), "{}: {constant} has no unit", name(&path));
                documented = false;
            }
        }
    }
}

fn pages() -> BTreeMap<PathBuf, Page> {
    files(".md").into_iter().map(|path| (path.clone(), Page::parse(&fs::read_to_string(path).unwrap()))).collect()
}

#[test]
fn links_between_documents_resolve() {
    let pages = pages();
    let mut broken = Vec::new();
    for (path, page) in &pages {
        for link in page.links.iter().filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { path.clone() } else { path.parent().unwrap().join(file) };
            let has_anchor = |target: PathBuf| pages.get(&target).is_some_and(|page| page.anchors.contains(anchor));
            if !target.canonicalize().is_ok_and(|target| anchor.is_empty() || has_anchor(target)) {
                broken.push(format!("{}: {link}", name(path)));
            }
        }
        // A link with whitespace in its destination is not parsed as one, and remains in the text.
        let malformed = page.prose.iter().filter(|text| text.contains("]("));
        broken.extend(malformed.map(|text| format!("{}: {text}", name(path))));
    }
    assert!(broken.is_empty(), "these links do not resolve:\n{}", broken.join("\n"));
}

#[test]
fn the_index_lists_every_page_of_the_manual() {
    let pages = pages();
    let docs = root().join("docs");
    let listed: BTreeSet<PathBuf> = pages[&docs.join("README.md")].links.iter().map(|link| docs.join(link)).collect();
    // Decision records have an index of their own.
    let needs_entry = |path: &&PathBuf| {
        path.starts_with(&docs) && !path.starts_with(docs.join("decisions")) && !path.ends_with("README.md")
    };
    let missing: Vec<String> =
        pages.keys().filter(needs_entry).filter(|path| !listed.contains(*path)).map(|path| name(path)).collect();
    assert!(missing.is_empty(), "docs/README.md does not list {missing:?}");
}

#[test]
fn the_manual_and_the_messages_use_standard_terms() {
    let mut found = Vec::new();
    let mut check = |path: &Path, text: &str| {
        found.extend(vocabulary::nonstandard(text).map(|advice| format!("{}: {advice}: {text}", name(path))));
    };
    for (path, page) in pages() {
        page.prose.iter().for_each(|text| check(&path, text));
    }
    // The text of events is part of the replicated state, which every version must produce identically.
    let is_product = |path: &&PathBuf| {
        !["tests/", "_test", "controlplane/state/", "event_text.rs"].iter().any(|part| name(path).contains(part))
    };
    for path in files(".rs").iter().filter(is_product) {
        let source = fs::read_to_string(path).unwrap();
        let code = source.split("#[cfg(test)]\nmod tests").next().unwrap();
        let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
        // Every second part of a line is a string literal.
        lines.flat_map(|line| line.split('"').skip(1).step_by(2)).for_each(|literal| check(path, literal));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// The manual and the metrics call it the timestamp oracle.
#[test]
fn the_code_has_one_name_for_the_oracle() {
    let has_old_name = |path: &&PathBuf| {
        let text = fs::read_to_string(path).unwrap().to_lowercase();
        ["clock group", "clock_group", "clockgroup"].iter().any(|old| text.contains(old))
    };
    let sources = [files(".rs"), files(".proto")].concat();
    assert_eq!(Vec::from_iter(sources.iter().filter(has_old_name).map(|path| name(path))), ["tests/tidy.rs"]);
}

/// A reader trusts such a table to show the whole crate. Only `limits` goes without saying.
#[test]
fn the_table_of_a_crate_lists_exactly_its_modules() {
    for path in files("lib.rs") {
        let text = fs::read_to_string(&path).unwrap();
        let is_of_files = |table: &&str| ["| file |", "| where |", "| Module |"].iter().any(|it| table.contains(it));
        let rows =
            text.split("//!\n").filter(is_of_files).flat_map(str::lines).filter_map(|line| line.strip_prefix("//! |"));
        let names = rows.flat_map(|row| row.split('|').next().unwrap().split('`').skip(1).step_by(2));
        let listed: BTreeSet<&str> =
            names.filter_map(|name| name.trim_start_matches("mod@").split(['.', '/', ':']).next()).collect();
        let is_product = |(before, _): &(&str, &str)| !(before.starts_with("#[cfg(") && before.contains("(test"));
        let declared = text.lines().zip(text.lines().skip(1)).filter(is_product);
        let declared = declared.filter(|(_, line)| !line.starts_with("//"));
        let modules: BTreeSet<&str> =
            declared.filter_map(|(_, line)| line.split_once("mod ")?.1.strip_suffix(';')).collect();
        let differing = Vec::from_iter(listed.symmetric_difference(&modules).filter(|module| **module != "limits"));
        assert!(listed.is_empty() || differing.is_empty(), "{}: {differing:?}", name(&path));
    }
}

/// Documents lead readers to files, so they have to follow when a file moves.
#[test]
fn every_file_that_a_document_names_exists() {
    let known: BTreeSet<String> = files("").iter().map(|path| name(path)).collect();
    let is_page = |path: &&PathBuf| {
        let name = name(path);
        let is_guide = ["README.md", "CONTRIBUTING.md", "tests/bench/README.md"].contains(&name.as_str());
        is_guide || name.starts_with("docs/") || name.ends_with("/FORMAT.md")
    };
    let mut gone = Vec::new();
    for page in files(".md").iter().filter(is_page) {
        let text = fs::read_to_string(page).unwrap();
        let missing = texts::quoted_paths(&text).filter(|path| !texts::exists(&root(), &known, path));
        gone.extend(missing.map(|path| format!("{}: `{path}`", name(page))));
    }
    assert!(gone.is_empty(), "these files do not exist; name their new places:\n{}", gone.join("\n"));
}

/// A comment such as "Its name." tells nothing, and readers learn to skip comments.
#[test]
fn doc_comments_say_more_than_a_name() {
    let metadata = cargo_metadata::MetadataCommand::new().current_dir(root()).no_deps().exec().unwrap();
    let crates: Vec<(PathBuf, &str)> = metadata
        .packages
        .iter()
        .map(|package| {
            (package.manifest_path.parent().unwrap().as_std_path().to_owned(), short(&package.name).unwrap())
        })
        .collect();
    let crate_of = |file: &Path| {
        let around = crates.iter().filter(|(folder, _)| file.starts_with(folder));
        around.max_by_key(|(folder, _)| folder.as_os_str().len()).map(|(_, name)| *name)
    };
    let mut short_ones = Vec::new();
    for file in files(".rs").iter().filter(|file| crate_of(file).is_none_or(|name| !DOCUMENTED.contains(&name))) {
        let found = texts::short_doc_comments(&fs::read_to_string(file).unwrap(), SHORT_COMMENT_WORDS);
        short_ones.extend(found.iter().map(|(line, text)| format!("{}:{line}: {text}", name(file))));
    }
    assert!(short_ones.is_empty(), "delete these comments, or say why and not what:\n{}", short_ones.join("\n"));
}

#[test]
fn test_names_are_understood_at_the_first_reading() {
    let mut long = Vec::new();
    for file in files(".rs") {
        let text = fs::read_to_string(&file).unwrap();
        let names = texts::test_names(&text).filter(|test| test.len() > TEST_NAME_MAX);
        long.extend(names.map(|test| format!("{}: {test}", name(&file))));
    }
    assert!(long.is_empty(), "say the promise in at most {TEST_NAME_MAX} characters:\n{}", long.join("\n"));
}

/// Quotes around a value do not hold if the value contains a quote.
#[test]
fn suggested_commands_have_no_handwritten_quotes() {
    for path in files(".rs").iter().filter(|path| !name(path).contains("test")) {
        let text = fs::read_to_string(path).unwrap();
        let found = texts::handwritten_quotes(&text).next();
        assert_eq!(found, None, "{}: quote the value with types::shell", name(path));
    }
}

#[test]
fn clocks_are_read_in_one_file() {
    for path in files(".rs") {
        let text = fs::read_to_string(&path).unwrap();
        let reads = ["SystemTime::now(", "std::time::Instant::now("].iter().any(|read| text.contains(read));
        let allowed = ["proto/types/src/clock.rs", "tests/tidy.rs"].contains(&name(&path).as_str());
        assert!(allowed || !reads, "{} reads a clock; take a types::Clock", name(&path));
    }
}

/// A call without a row would need the permission `admin`, and nobody would know why.
#[test]
fn every_call_and_every_page_says_what_it_needs() {
    let calls = phoenixmldb_access::calls::CALLS.iter();
    let rows: BTreeSet<String> = calls
        .flat_map(|(service, methods)| methods.iter().map(move |(method, _)| format!("{service}/{method}")))
        // These interfaces are not ours.
        .filter(|row| !row.starts_with("grpc."))
        .collect();
    let mut served = BTreeSet::new();
    for path in files(".proto").iter().filter(|path| name(path).starts_with("proto/public/")) {
        let text = fs::read_to_string(path).unwrap();
        served.extend(texts::remote_calls(&text));
    }
    let pages = fs::read_to_string(root().join("controlplane/process/src/ports/http.rs")).unwrap();
    let (_, table) = pages.split_once("const PAGES: ").expect("the table of pages");
    let (table, _) = table.split_once("];").unwrap();
    served.extend(table.split("(\"/").skip(1).map(|row| format!("/{}", row.split('"').next().unwrap())));
    let missing: Vec<_> = served.difference(&rows).collect();
    assert!(missing.is_empty(), "give them rows in controlplane/access/src/calls.rs: {missing:?}");
    let gone: Vec<_> = rows.difference(&served).collect();
    assert!(gone.is_empty(), "nothing serves these; delete their rows in controlplane/access/src/calls.rs: {gone:?}");
}
