//! The commands that the demo suggests at its end. They must work when pasted, whether or not the CLI is installed.

use std::ffi::OsStr;
use std::path::Path;

const NAME: &str = "phoenixmldb-cluster";

/// How a shell runs the binary at `own`: by name if `search_path` finds that very file first, otherwise by its path.
pub(super) fn command(own: &Path, search_path: &OsStr) -> String {
    let first = std::env::split_paths(search_path).find_map(|directory| directory.join(NAME).canonicalize().ok());
    if first.is_some() && first == own.canonicalize().ok() {
        return NAME.to_owned();
    }
    // Quoting fails only for a NUL byte, which no path contains.
    shlex::try_quote(&own.to_string_lossy()).map_or_else(|_| NAME.to_owned(), String::from)
}

pub(super) fn text(command: &str, data: &Path) -> String {
    format!(
        "\nThe cluster is still running, with its data and logs in {}.\n\n\
         Run a query:\n  {command} query \"count(collection('orders')//order[total > 1000])\"\n\
         Open the dashboard:\n  {command} dashboard\n\
         Stop the cluster:\n  {command} demo --stop\n",
        data.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bare_name_is_used_only_when_the_path_finds_this_binary() {
        let root = tempfile::tempdir().unwrap();
        let [ours, other] = ["my builds", "older"].map(|name| root.path().join(name));
        for directory in [&ours, &other] {
            std::fs::create_dir(directory).unwrap();
            std::fs::write(directory.join(NAME), "").unwrap();
        }
        let own = ours.join(NAME);
        let quoted = format!("'{}'", own.display());
        assert_eq!(command(&own, &std::env::join_paths([&ours, &other]).unwrap()), NAME);
        assert_eq!(command(&own, &std::env::join_paths([&other, &ours]).unwrap()), quoted);
        assert_eq!(command(&own, OsStr::new("")), quoted);
    }
}
