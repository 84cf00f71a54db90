//! The commands that the demo suggests at its end. They must work when pasted, whether or not the CLI is installed.

use crate::contexts::Context;
use phoenixmldb_types::shell;
use std::ffi::OsStr;
use std::path::Path;

const NAME: &str = "phoenixmldb-cluster";

/// How a shell runs the binary at `own`: by name if `search_path` finds that very file first, otherwise by its path.
pub(super) fn command(own: &Path, search_path: &OsStr) -> String {
    let first = std::env::split_paths(search_path).find_map(|directory| directory.join(NAME).canonicalize().ok());
    if first.is_some() && first == own.canonicalize().ok() {
        return NAME.to_owned();
    }
    shell::path(own)
}

/// The address of the web console on the first node, and how to sign in to a secured cluster.
pub(super) fn console(context: &Context) -> String {
    let scheme = if context.tls.is_some() { "https" } else { "http" };
    let address = format!("{scheme}://{}/ui", context.endpoints.first().map_or("", String::as_str));
    match (&context.user, &context.secret_file) {
        (Some(user), Some(file)) => format!("{address} (user {user}, password in {})", file.display()),
        _ => address,
    }
}

pub(super) fn text(command: &str, data: &Path, console: &str) -> String {
    format!(
        "\nThe cluster is still running, with its data and logs in {}.\n\n\
         Open the web console:\n  {console}\n\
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
    fn the_console_of_a_secured_demo_comes_with_its_login() {
        let endpoints = vec!["127.0.0.1:7001".to_owned(), "127.0.0.1:7002".to_owned()];
        let open = Context { endpoints, ..Context::default() };
        assert_eq!(console(&open), "http://127.0.0.1:7001/ui");
        let secured = Context {
            tls: Some(crate::contexts::ContextTls::default()),
            user: Some("admin".to_owned()),
            secret_file: Some("/demo/password".into()),
            ..open
        };
        assert_eq!(console(&secured), "https://127.0.0.1:7001/ui (user admin, password in /demo/password)");
    }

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
