//! Explains the failure of a `--schema` that names a local file instead of a stored document.

use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::shell;
use std::path::Path;

/// Whether the cluster says that it has no such document. A stored schema often has the same path as its file.
async fn is_missing(client: &Client, schema: &str) -> bool {
    let Some((container, name)) = schema.trim_start_matches('/').split_once('/') else { return true };
    let code =
        client.get_document(container, name, Consistency::Unspecified).await.err().and_then(|error| error.code());
    matches!(code, Some(Code::ContainerNotFound | Code::DocumentNotFound | Code::InvalidArgument))
}

/// Passes on the answer to a call with these schemas. If one is only a local file, the error says how to store it.
pub(super) async fn with_upload_advice<T>(
    answer: Result<T, CliError>,
    client: &Client,
    schemas: &[String],
) -> Result<T, CliError> {
    let error = match answer {
        Err(error) if matches!(error.exit, Exit::Failed | Exit::Usage) => error,
        other => return other,
    };
    for schema in schemas {
        let path = Path::new(schema);
        let Some(name) = path.file_name().and_then(|name| name.to_str()) else { continue };
        if path.is_file() && is_missing(client, schema).await {
            let why = format!("{}; --schema takes a stored document, but {schema} is a local file", error.why);
            let next = format!(
                "store it, together with any files that it imports, and repeat the command with --schema {}:\n        \
                 phoenixmldb-cluster container create schemas --if-not-exists\n        \
                 phoenixmldb-cluster put schemas {}",
                shell::word(format_args!("schemas/{name}")),
                shell::operands([name, schema.as_str()]),
            );
            return Err(CliError { why, next, ..error });
        }
    }
    Err(error)
}
