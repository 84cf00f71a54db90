//! A process that has only the controller role, from its start to its end.

use crate::error::StartError;
use crate::process::{DataRole, Process};
use crate::program::end_on_fatal;
use crate::reporter::no_load;
use crate::signals::Signals;
use phoenixmldb_config::ProcessConfig;
use phoenixmldb_types::boxed;

/// Runs until a signal asks it to stop. Error: it cannot start, or has to end.
#[boxed]
pub async fn run(config: ProcessConfig, mut signals: Signals) -> Result<(), StartError> {
    let mut process = Process::start(config).await?;
    let stop = async {
        signals.came().await;
        None
    };
    let serving = async {
        let membership = process.find_cluster().await?;
        let groups = process.open_groups(&membership, end_on_fatal(process.corruption()))?;
        let controller = process.start_controller(&groups, &membership).await?;
        let link = process.link(&membership, controller.get().is_some());
        process.serve(&groups, &membership, controller, &link, DataRole::absent())?;
        Ok::<_, StartError>((groups, link, membership))
    };
    let served = tokio::select! { served = serving => Some(served?), none = stop => none };
    let Some((groups, link, membership)) = served else {
        process.stop(None).await;
        return Ok(());
    };
    let serving = async {
        loop {
            process.readiness().ready_until_cut_off(&groups).await;
        }
    };
    let until_resigned = async {
        tokio::select! { () = serving => {}, () = signals.came() => {} }
        process.drain().await;
        process.resign(&groups).await;
    };
    tokio::select! {
        () = process.run_link(&link, &groups, no_load()) => {}
        error = process.until_conflict(&membership) => return Err(error),
        () = until_resigned => {}
    }
    link.send_last_heartbeat().await;
    process.stop(Some(&groups)).await;
    Ok(())
}
