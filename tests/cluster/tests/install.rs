//! The install script delivers every shipped binary. `tests/packages` tests the tarball.
//!
//! The test installs the programs that it was built with, so nothing is compiled.

use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// Makes a program that replaces another one. Returns the `PATH` with which it is found first.
fn instead_of(folder: &Path, program: &str, script: &str) -> String {
    let folder = folder.join(format!("instead-of-{program}"));
    std::fs::create_dir(&folder).unwrap();
    let file = folder.join(program);
    std::fs::write(&file, format!("#!/bin/sh\n{script}\n")).unwrap();
    std::fs::set_permissions(&file, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    format!("{}:{}", folder.display(), std::env::var("PATH").unwrap())
}

#[test]
fn the_install_command_installs_every_program() {
    let page = std::fs::read_to_string(root().join("docs/start/installation.md")).unwrap();
    assert!(page.contains("\n./deploy/build/install.sh\n"), "the manual shows the install command");
    let prefix = tempfile::tempdir().unwrap();
    let target = phoenixmldb_local::sibling("phoenixmldb-server").unwrap();
    let mut install = Command::new(root().join("deploy/build/install.sh"));
    install
        .args(["--prefix", prefix.path().to_str().unwrap()])
        // The programs of this profile are already built.
        .env("PHOENIXMLDB_PROFILE", "dev")
        .env("CARGO_TARGET_DIR", target.parent().unwrap().parent().unwrap());
    // `cargo test` describes this crate to its tests. ring's build script would take that for a change, and build anew.
    for (name, _) in
        std::env::vars().filter(|(name, _)| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        install.env_remove(name);
    }
    let output = install.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{text}");
    assert!(text.contains("contains crash points"), "a development build is never installed unnoticed: {text}");
    assert!(!text.contains("Compiling"), "compiled for programs, and again for their tests: {text}");
    for program in ["phoenixmldb-server", "phoenixmldb-controller", "phoenixmldb-cluster", "phoenixmldb-admin"] {
        let output = Command::new(prefix.path().join("bin").join(program)).arg("--version").output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(text.starts_with(&format!("{program} 0.")), "{text}");
    }
    let cluster = Command::new(prefix.path().join("bin/phoenixmldb-cluster")).arg("--version").output().unwrap();
    let text = String::from_utf8_lossy(&cluster.stdout).into_owned();
    assert!(text.contains("(commit ") && text.contains("protocol 1)"), "{text}");
    // The script believes that this is another machine.
    let path = instead_of(prefix.path(), "uname", "echo Plan9");
    let other = Command::new(root().join("deploy/build/install.sh")).env("PATH", path).output().unwrap();
    let text = String::from_utf8_lossy(&other.stderr).into_owned();
    assert!(!other.status.success() && text.contains("cannot install on Plan9 Plan9"), "{text}");
    let wrong = Command::new(root().join("deploy/build/install.sh")).arg("--wrong").output().unwrap();
    assert_eq!(wrong.status.code(), Some(2));
    a_package_needs_the_programs();
}

fn a_package_needs_the_programs() {
    let empty = tempfile::tempdir().unwrap();
    let mut package = Command::new(root().join("deploy/package/build.sh"));
    package.arg("tarball").env("PHOENIXMLDB_PROGRAMS", empty.path()).env("PHOENIXMLDB_DIST", empty.path());
    let error = package.output().unwrap().stderr;
    assert!(String::from_utf8_lossy(&error).contains("has no phoenixmldb-server"));
}

#[test]
fn changed_files_select_the_innermost_crates_around_them() {
    let checkout = tempfile::tempdir().unwrap();
    let changed_after = |commands: &str, base: &str| {
        let script = format!("set -e; {commands}; \"$0\" {base}");
        let mut shell = Command::new("bash");
        shell.args(["-c", &script]).arg(root().join("deploy/build/changed-crates.sh"));
        let output = shell.current_dir(checkout.path()).output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap().replace('\n', " "))
    };
    let setup = r#"git init -q
        for crate in a a/b c; do
            mkdir -p $crate/src
            echo $crate >$crate/src/lib.rs
            printf 'name = "%s"\nversion.workspace = true\n' ${crate#*/} >$crate/Cargo.toml
        done
        git add .
        git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm start"#;
    assert_eq!(changed_after(setup, "").unwrap(), "");
    assert_eq!(changed_after("touch 'a/b/src/é x.rs'", "").unwrap(), "b ");
    assert_eq!(changed_after("git mv a/src/lib.rs c/moved.rs", "").unwrap(), "a b c ");
    assert_eq!(changed_after("touch README.md Cargo.lock", "HEAD").unwrap(), "a b c phoenixmldb-tidy workspace ");
    assert_eq!(changed_after("true", "no-such-commit"), None);
}
