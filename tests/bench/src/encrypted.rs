//! The same cluster as in `phoenixmldb.rs`, with clients that use TLS too.

use crate::load::System;
use crate::phoenixmldb::{Documents, PhoenixmlDb};
use anyhow::Result;
use phoenixmldb_client::{Client, ClusterClientOptions, Tls};
use std::path::Path;

pub(crate) struct Encrypted {
    cluster: PhoenixmlDb,
    client: Client,
}

impl System for Encrypted {
    const NAME: &'static str = "tls";
    type Caller = Documents;

    async fn start(folder: &Path) -> Result<Self> {
        let cluster = PhoenixmlDb::start(folder).await?;
        let plain = cluster.client();
        let security = plain.get_security().await?;
        let ca = folder.join("ca.crt");
        std::fs::write(&ca, &security.authorities)?;
        let tls = Some(Tls { ca: Some(ca), ..Tls::default() });
        let client = Client::new(ClusterClientOptions { tls, ..plain.options().clone() })?;
        Ok(Self { cluster, client })
    }

    fn pids(&self) -> Vec<u32> {
        self.cluster.pids()
    }

    fn caller(&self) -> Documents {
        Documents(self.client.clone())
    }

    async fn elections(&self) -> Result<u64> {
        self.cluster.elections().await
    }

    fn stop(self) -> Result<()> {
        self.cluster.stop()
    }
}
