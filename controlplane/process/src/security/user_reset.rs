//! Gives a user the password whose hash somebody has left in the folder of this node. Who may write there could also replace
//! the programs of the node, so that the file gives nobody new powers.

use crate::limits::RESET_POLL_MS;
use phoenixmldb_controller::link::ControlClient;
use phoenixmldb_raft::Ticker;
use phoenixmldb_raft::durable_file::write_durably;
use phoenixmldb_state::AccessChange;
use phoenixmldb_tls::check_private;
use phoenixmldb_types::user_reset::{USER_RESET_FILE, UserReset};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// What the file asks for. `None`: nothing, or it was answered.
fn asked(file: &Path) -> Option<UserReset> {
    let text = std::fs::read(file).ok()?;
    if let Err(error) = check_private(file) {
        tracing::warn!("the new password was rejected: {error}");
        return None;
    }
    serde_json::from_slice::<UserReset>(&text).ok().filter(|asked| asked.refused.is_none())
}

/// Does what the file asks for, and answers it: the file is gone, or says why not.
async fn carry_out(file: &Path, asked: UserReset, client: &ControlClient) {
    let (name, password) = (asked.name.clone(), Some(asked.password.clone()));
    let change = AccessChange::SetUser { name, password, roles: None };
    let answered = match client.change_access(&change, "owner of a node's folder").await {
        Ok(_) => std::fs::remove_file(file),
        Err(error) => {
            let refused = UserReset { refused: Some(error.message), ..asked };
            serde_json::to_vec(&refused).map_err(Into::into).and_then(|text| write_durably(file, &text))
        }
    };
    if let Err(error) = answered {
        tracing::warn!("{}: {error}", file.display());
    }
}

/// Goes on for as long as the process runs.
pub(crate) async fn follow(folder: PathBuf, client: Arc<ControlClient>, ticker: Ticker) {
    let file = folder.join(USER_RESET_FILE);
    loop {
        if let Some(asked) = asked(&file) {
            carry_out(&file, asked, &client).await;
        }
        ticker.tick(RESET_POLL_MS).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_file_that_others_can_read_or_that_was_answered_asks_for_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(USER_RESET_FILE);
        let write = |text: &str, mode| {
            std::fs::write(&file, text).unwrap();
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
            asked(&file).map(|asked| asked.name)
        };
        assert_eq!(asked(&file), None);
        assert_eq!(write(r#"{"name":"anna","password":"$argon2id$x"}"#, 0o600).as_deref(), Some("anna"));
        assert_eq!(write(r#"{"name":"anna","password":"$argon2id$x"}"#, 0o644), None);
        assert_eq!(write(r#"{"name":"anna","password":"$argon2id$x","refused":"no such user"}"#, 0o600), None);
        assert_eq!(write("{", 0o600), None);
    }
}
