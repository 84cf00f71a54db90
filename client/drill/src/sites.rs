//! Moves the role of the primary to the standby cluster and back.

use crate::error::DrillError;
use crate::limits::{HOLD_MS, POLL_MS};
use crate::stage::{Stage, Undo, ms};
use phoenixmldb_client::admin_v1::StandbyView;
use phoenixmldb_client::{Client, ClusterClientOptions};
use tokio::time::sleep;

/// A client that stays with the present primary. Error: no endpoint leads to the standby, so the load could not follow the role.
async fn home(client: &Client) -> Result<Client, DrillError> {
    let with = |nodes| Client::new(ClusterClientOptions { nodes, ..client.options().clone() });
    let own = client.get_topology().await?.site.unwrap_or_default();
    let (mut nodes, mut has_standby) = (Vec::new(), false);
    for address in &client.options().nodes {
        match with(vec![address.clone()])?.get_topology().await?.site.filter(|site| site.lineage == own.lineage) {
            Some(site) if site.standby => has_standby = true,
            Some(_) => nodes.push(address.clone()),
            None => {}
        }
    }
    if !has_standby {
        return Err(DrillError::Busy("the drill needs an --endpoint of the standby too".to_owned()));
    }
    Ok(with(nodes)?)
}

async fn until(home: &Client, wanted: impl Fn(&StandbyView) -> bool) -> StandbyView {
    loop {
        if let Some(view) = home.get_confirmed_cluster().await.ok().and_then(|cluster| cluster.standby).filter(&wanted)
        {
            return view;
        }
        sleep(ms(POLL_MS)).await;
    }
}

pub(crate) async fn act(stage: &Stage<'_>) -> Result<(), DrillError> {
    let home = home(stage.client).await?;
    stage.undo_later(Undo::Switchover(home.clone()));
    home.switch_over().await?;
    let view = until(&home, |view| view.role == "standby").await;
    let written = stage.load.seen().writes;
    while stage.load.seen().writes == written {
        sleep(ms(POLL_MS)).await;
    }
    (stage.tell)(&format!("cluster {} is the primary, and accepts the writes", view.other_cluster));
    sleep(ms(HOLD_MS)).await;
    Ok(())
}

/// Makes `home` the primary again, after a switchover that is still under way.
pub(crate) async fn switch_back(stage: &Stage<'_>, home: &Client) -> Result<(), DrillError> {
    if until(home, |view| view.state == "following").await.role == "standby" {
        (stage.tell)("switching back");
        home.switch_over().await?;
        until(home, |view| view.role == "primary").await;
    }
    Ok(())
}
