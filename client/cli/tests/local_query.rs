//! Runs queries without a cluster through the program: results, files, variables, limits, and errors.
//!
//! `golden/query-errors.txt` holds each wrong command with its output on stderr and its exit code. After an intended
//! change, `PHOENIXMLDB_GOLDEN=write` writes the file again. Review the difference.

#![allow(clippy::disallowed_methods, reason = "a query that does not end is found by measuring")]

use assert_cmd::Command;
use std::fmt::Write;
use std::path::Path;
use std::time::{Duration, Instant};

const ORDER: &str = "<order id='7'><item n='1'>pen</item><item n='2'>ink &amp; paper</item></order>";

fn program() -> Command {
    Command::new(env!("CARGO_BIN_EXE_phoenixmldb-cluster"))
}

fn pc(folder: &Path) -> Command {
    let mut command = program();
    command.current_dir(folder).env("NO_COLOR", "1").arg("query");
    command
}

/// A folder with the files that the tests read.
fn folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    write("order.xml", ORDER);
    write("broken.xml", "<a>\n  <b></c>\n</a>");
    write("sum.xq", "declare variable $least as xs:integer external;\nsum(//item/@n[. >= $least])\n");
    write("empty.xq", "");
    write("blank.json", "\u{FEFF}\r\n");
    write("wrong.xq", "let $total := 5\nreturn\n  $totals + 1\n");
    std::fs::create_dir(folder.path().join("lib")).unwrap();
    write("lib/m.xqm", "module namespace m = 'urn:m';\ndeclare function m:half($n) {\n  $n div 2\n};\n");
    folder
}

#[test]
fn a_closed_pipe_does_not_hide_a_late_error() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_phoenixmldb-cluster"));
    let output = command.args(["query", "--local", "--max-results", "9999", "1 to 10000"]).stdout(writer).output();
    assert_eq!(output.unwrap().status.code(), Some(3));
}

fn ok(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_input_is_the_context_and_each_item_a_line() {
    let folder = folder();
    let run = |args: &[&str]| ok(pc(folder.path()).args(["--input", "order.xml"]).args(args));
    assert_eq!(run(&["//item"]), "<item n=\"1\">pen</item>\n<item n=\"2\">ink &amp; paper</item>\n");
    assert_eq!(run(&["-o", "text", "//item"]), "pen\nink & paper\n");
    assert_eq!(run(&["-o", "adaptive", "//@n, 'a', 1e0"]), "n=\"1\"\nn=\"2\"\n\"a\"\n1.0e0\n");
    assert_eq!(run(&["-o", "json", "map { 'n': array { //item/string() } }"]), "{\"n\":[\"pen\",\"ink & paper\"]}\n");
    assert_eq!(run(&["-o", "html", "<p><br/></p>"]), "<p><br></p>\n");
    assert_eq!(run(&["//@id"]), "id=\"7\"\n");
    assert_eq!(run(&["//nothing"]), "");
    assert_eq!(run(&["-f", "sum.xq", "--var", "least=2"]), "2\n");
    let prolog = "declare namespace output = 'http://www.w3.org/2010/xslt-xquery-serialization'; \
                  declare option output:method 'text'; declare option output:item-separator '; '; //item";
    assert_eq!(run(&[prolog]), "pen; ink & paper\n");
}

#[test]
fn query_and_document_come_from_standard_input() {
    let folder = folder();
    assert_eq!(ok(pc(folder.path()).args(["--input", "-", "count(//item)"]).write_stdin(ORDER)), "2\n");
    assert_eq!(ok(pc(folder.path()).args(["--local", "-"]).write_stdin("1 to 3")), "1\n2\n3\n");
    let both = pc(folder.path()).args(["--input", "-", "-"]).write_stdin("").output().unwrap();
    assert_eq!(both.status.code(), Some(2));
}

#[test]
fn files_are_read_only_below_the_allowed_folders() {
    let folder = folder();
    let query =
        "doc('order.xml')//item[1]/string(), unparsed-text('sum.xq') => string-length(), count(collection('.'))";
    let refused = pc(folder.path()).args(["--local", query]).output().unwrap();
    assert_eq!(refused.status.code(), Some(3));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--allow-files"));
    for file in ["broken.xml", "blank.json"] {
        std::fs::remove_file(folder.path().join(file)).unwrap();
    }
    assert_eq!(ok(pc(folder.path()).args(["--local", "--allow-files", ".", query])), "pen\n76\n1\n");
    let out = pc(folder.path()).args(["--local", "--allow-files", "lib", query]).output().unwrap();
    assert_eq!(out.status.code(), Some(3));
}

#[test]
fn modules_are_found_by_location_or_by_namespace() {
    let folder = folder();
    for import in ["import module namespace m = 'urn:m' at 'm.xqm';", "import module namespace m = 'urn:m';"] {
        let query = format!("{import} m:half(5)");
        assert_eq!(ok(pc(folder.path()).args(["--local", "--module-path", "lib", &query])), "2.5\n");
        assert_eq!(pc(folder.path()).args(["--local", &query]).output().unwrap().status.code(), Some(3));
    }
}

#[test]
fn queries_and_modules_are_read_as_editors_save_them() {
    let folder = folder();
    let save = |name: &str, bytes: Vec<u8>| std::fs::write(folder.path().join(name), bytes).unwrap();
    let wide = |text: &str| format!("\u{FEFF}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    let query = "import module namespace w = 'urn:w' at 'w.xqm';\r\nw:name('ü')";
    let module = "module namespace w = 'urn:w';\r\ndeclare function w:name($n) { 'Z' || $n };\r\n";
    for (query, module) in
        [(wide(query), wide(module)), (format!("\u{FEFF}{query}").into(), format!("\u{FEFF}{module}").into())]
    {
        save("q.xq", query);
        save("lib/w.xqm", module);
        assert_eq!(ok(pc(folder.path()).args(["--local", "--module-path", "lib", "-f", "q.xq"])), "Zü\n");
    }
    save("lib/w.xqm", b"module namespace w = 'urn:w'; (: \xFC :)".to_vec());
    save("latin.xq", b"'\xFC'".to_vec());
    for (file, why, code) in [("q.xq", "w.xqm: byte FC", 3), ("latin.xq", "latin.xq: byte FC", 2)] {
        let refused = pc(folder.path()).args(["--local", "--module-path", "lib", "-f", file]).output().unwrap();
        let said = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert!(refused.status.code() == Some(code) && said.contains(why), "{file}: {said}");
    }
}

#[test]
fn variables_are_untyped_text_or_expressions() {
    let folder = folder();
    let run = |query: &str, vars: &[&str]| {
        let mut command = pc(folder.path());
        for var in vars {
            command.args(["--var", var]);
        }
        ok(command.args(["--local", query]))
    };
    let typed = "declare variable $n external; $n instance of xs:integer, $n instance of xs:untypedAtomic";
    assert_eq!(run(typed, &["n=5"]), "false\ntrue\n");
    assert_eq!(run(typed, &["n:=5"]), "true\nfalse\n");
    assert_eq!(run("declare variable $n as xs:date external; year-from-date($n)", &["n=2024-02-29"]), "2024\n");
    assert_eq!(run("declare variable $n external; count($n)", &["n:=(1, 2, 'x')"]), "3\n");
    assert_eq!(run("declare variable $Q{urn:a}n external; $Q{urn:a}n", &["Q{urn:a}n=x"]), "x\n");
}

#[test]
fn output_is_the_method_only_for_queries() {
    let folder = folder();
    let refused = program().current_dir(folder.path()).args(["-o", "xml", "context", "ls"]).output().unwrap();
    assert_eq!(refused.status.code(), Some(2), "{}", String::from_utf8_lossy(&refused.stderr));
    // The flag may stand before or after the command.
    assert_eq!(ok(program().args(["-o", "json", "query", "--local", "array { 1, 2 }"])), "[1,2]\n");
}

/// The commands of the golden file.
const ERRORS: &[&[&str]] = &[
    &["--local", "1 +"],
    &["--local", "for $x in 1 to 3\nreturn ($x, $y)"],
    &["--local", "let $s := 'ü'\nreturn $s + 1"],
    &["--local", "nothing:here(1)"],
    &["--local", "substring('a')"],
    &["--local", "xs:date('2024-02-30')"],
    &["--local", "error(QName('urn:shop', 's:stock'), 'out of ink')"],
    &["--local", "/a"],
    &["--local", "<a b='1' b='2'/>"],
    &["--local", "doc('order.xml')"],
    &["--local", "map { 1: 2 }"],
    &["--local", "-f", "wrong.xq"],
    &["--local", "-f", "empty.xq"],
    &["--local", "--module-path", "lib", "import module namespace m = 'urn:m';\nm:half('x')"],
    &["--local", "import module namespace n = 'urn:n'; 1"],
    &["--local", "declare variable $n external; $n"],
    &["--local", "--var", "n=x", "declare variable $n as xs:integer external; $n"],
    &["--input", "broken.xml", "."],
    &["--input", "blank.json", "."],
    &["--local", "--allow-files", ".", "declare option output:parameter-document 'blank.json'; 1"],
    &["--local", "--max-results", "2", "1 to 3"],
    &["--local", "--limit-steps", "1000", "for $x in 1 to 100000\nreturn $x * 2"],
    &["--local", "--limit-memory", "1MiB", "string-join(for $x in 1 to 100000 return 'abcdefghij')"],
    &["--local", "--limit-stack", "8MiB", "declare function local:f($n) {\n  1 + local:f($n + 1)\n};\nlocal:f(0)"],
    &["--local", "--limit-output", "10B", "'abcdefghijklmnop'"],
    &["--local", "--container", "orders", "1"],
    &["--var", "n", "--local", "1"],
];

#[test]
fn errors_show_code_message_and_place() {
    let folder = folder();
    let mut script = String::new();
    for args in ERRORS {
        let output = pc(folder.path()).args(*args).output().unwrap();
        let quoted: Vec<String> = args
            .iter()
            .map(|arg| if arg.contains([' ', '\'', '$', '/']) { format!("\"{arg}\"") } else { (*arg).to_owned() })
            .collect();
        writeln!(script, "$ phoenixmldb-cluster query {}", quoted.join(" ")).unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        let real = folder.path().canonicalize().unwrap();
        script.push_str(&stderr.replace(&*real.to_string_lossy(), "FOLDER"));
        writeln!(script, "[{}]\n", output.status.code().unwrap()).unwrap();
    }
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/query-errors.txt");
    if std::env::var("PHOENIXMLDB_GOLDEN").is_ok_and(|mode| mode == "write") {
        std::fs::write(&golden, &script).unwrap();
    }
    let expected = std::fs::read_to_string(&golden).unwrap();
    for (got, wanted) in script.split("\n\n").zip(expected.split("\n\n")) {
        assert_eq!(got, wanted);
    }
    assert_eq!(script, expected);
}

/// Queries that would run for ever, or use up the memory or the stack, with the codes of their errors.
const RUNAWAYS: &[(&str, &str)] = &[
    ("declare function local:f($n) { 1 + local:f($n + 1) }; local:f(0)", "PXLM0005"),
    ("declare function local:f($n) { local:f($n + 1) }; local:f(0)", "PXLM0002"),
    ("let $f := function($f, $n) { 1 + $f($f, $n + 1) } return $f($f, 0)", "PXLM0005"),
    ("for $x in 1 to 1000000000000 return $x", "PXLM0004"),
    ("count(for $x in 1 to 1000000000000 where $x < 0 return $x)", "PXLM0002"),
    ("(1 to 1000000000000)[. < 0]", "PXLM0002"),
    ("(1 to 1000000000000, 5)", "PXLM0004"),
    ("reverse(1 to 1000000000000)", "PXLM0004"),
    ("sort(1 to 1000000000000)", "PXLM0004"),
    ("avg(1 to 1000000000000)", "PXLM0004"),
    ("data(1 to 1000000000000)", "PXLM0004"),
    ("array { 1 to 1000000000000 }", "PXLM0004"),
    ("<a>{ 1 to 1000000000000 }</a>", "PXLM0004"),
    ("(1 to 1000000000000) = (-1, -2)", "PXLM0004"),
    ("string-join((1 to 1000000000000) ! 'x')", "PXLM0004"),
    ("count(for $a in 1 to 100000, $b in 1 to 100000 where $a + $b < 0 return 1)", "PXLM0002"),
    ("let $v := 1 to 100000 return $v = (for $x in $v return -$x)", "PXLM0002"),
    ("fold-left(1 to 100, 'ab', function($s, $n) { string-join(($s, $s)) })", "PXLM0004"),
    ("fold-left(1 to 100, 'ab', function($s, $n) { $s || $s })", "PXLM0004"),
    ("fold-left(1 to 100, 1, function($s, $n) { $s, $s })", "PXLM0004"),
    ("fold-left(1 to 100, <a/>, function($s, $n) { <a>{ $s, $s }</a> })", "PXLM0004"),
    ("fold-left(1 to 100, 'ab', function($s, $n) { replace($s, '.', '$0$0') })", "PXLM0004"),
    ("let $s := fold-left(1 to 20, 'ab', function($s, $n) { $s || $s }) return replace($s, '.', $s)", "PXLM0004"),
    (r"matches(string-join((1 to 60) ! 'a') || 'b', '^(a*)*(a*)*\1c$')", "PXLM0002"),
    ("for $x in 1 to 1000000000 order by $x descending return $x", "PXLM0004"),
    ("for $x in 1 to 1000000000 group by $k := $x mod 2 return count($x)", "PXLM0004"),
    ("for sliding window $w in 1 to 1000000 start when true() end when false() return count($w)", "PXLM0004"),
    ("some $x in 1 to 1000000000000 satisfies $x < 0", "PXLM0002"),
    (
        "let $t := <a>{ (1 to 30000) ! <b/> }</a> return count($t//b[count(preceding::b) = count(following::b) + 50000])",
        "PXLM0002",
    ),
];

#[test]
fn a_runaway_query_ends_with_its_own_error() {
    let folder = folder();
    for (query, code) in RUNAWAYS {
        let started = Instant::now();
        // Other bounds must be reached before the time is up, also on a slow machine.
        let timeout = if *code == "PXLM0002" { "1s" } else { "1m" };
        let output = pc(folder.path())
            .args(["--local", "--timeout", timeout, "--limit-memory", "32MB", "--limit-stack", "64MB", query])
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        let exit = if *code == "PXLM0002" { 7 } else { 3 };
        assert_eq!(output.status.code(), Some(exit), "{query}\n{stderr}");
        assert!(stderr.contains(code), "{query}\n{stderr}");
        assert_eq!(stderr.contains("help: raise --timeout"), *code == "PXLM0002", "{query}\n{stderr}");
        assert!(started.elapsed() < Duration::from_secs(60), "{query} took {:?}", started.elapsed());
    }
}

#[test]
fn released_memory_does_not_count() {
    let folder = folder();
    let query = "sum(for $x in 1 to 2000 let $s := string-join((1 to 10000) ! 'abcdefghij') return string-length($s))";
    assert_eq!(ok(pc(folder.path()).args(["--local", "--limit-memory", "20MB", query])), "200000000\n");
}

/// The code blocks of one language in a page of the documentation.
fn blocks<'a>(text: &'a str, language: &str) -> Vec<&'a str> {
    let begin = format!("```{language}\n");
    text.split(begin.as_str()).skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

fn guide() -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/xquery.md")).unwrap()
}

#[test]
fn the_guide_shows_what_queries_print() {
    let folder = folder();
    let programs = Path::new(env!("CARGO_BIN_EXE_phoenixmldb-cluster")).parent().unwrap();
    let path = std::env::join_paths(
        std::iter::once(programs.to_owned()).chain(std::env::split_paths(&std::env::var_os("PATH").unwrap())),
    );
    let guide = guide();
    let consoles = blocks(&guide, "console");
    assert_eq!(consoles.len(), 2, "queries and variables are shown");
    for console in consoles {
        let mut shown = String::new();
        for line in console.lines().filter_map(|line| line.strip_prefix("$ ")) {
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", line]).current_dir(folder.path()).env("PATH", path.as_ref().unwrap());
            let output = shell.output().unwrap();
            assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
            writeln!(shown, "$ {line}").unwrap();
            shown.push_str(&String::from_utf8(output.stdout).unwrap());
        }
        assert_eq!(shown, console);
    }
}

#[test]
fn the_guide_shows_how_errors_look() {
    let folder = folder();
    let output = pc(folder.path()).args(["--local", "for $x in 1 to 3\nreturn ($x, $y)"]).output().unwrap();
    let guide = guide();
    let shown = blocks(&guide, "text");
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.starts_with(shown.first().unwrap().trim_end()), "{stderr}");
}

#[test]
fn the_guide_lists_all_limits_and_flags() {
    use phoenixmldb_xdm::{Limit, limits};
    let guide = guide();
    let rows: Vec<&str> = guide.lines().filter(|line| line.starts_with("| `PXLM")).collect();
    let codes: Vec<&str> = rows.iter().filter_map(|row| row.split('`').nth(1)).collect();
    assert_eq!(codes, Limit::ALL.map(Limit::code));
    let default = |limit: Limit| rows.iter().find(|row| row.contains(limit.code())).unwrap();
    assert!(default(Limit::Memory).ends_with("| 1 GiB |") && limits::QUERY_MEMORY_BYTES_DEFAULT == 1 << 30);
    assert!(default(Limit::Stack).ends_with("| 256 MiB |") && limits::QUERY_STACK_BYTES_DEFAULT == 256 << 20);
    assert!(guide.contains("2,000 levels") && phoenixmldb_xquery::limits::QUERY_DEPTH_MAX == 2_000);
    assert!(guide.contains("at most 4,000") && phoenixmldb_xquery::limits::QUERY_CHAIN_MAX == 4_000);
    assert!(guide.contains("at most 10,000 levels") && limits::XML_DEPTH_MAX == 10_000);
    let help = ok(pc(Path::new(".")).arg("--help"));
    let flags = guide.split('`').skip(1).step_by(2).flat_map(|code| code.split([' ', ',']));
    for flag in flags.filter(|word| word.starts_with("--")) {
        assert!(help.contains(flag), "{flag} is no flag of query");
    }
}
