//! The link from the nodes of a cluster to the client ports of another.

use super::World;
use super::connection::{refused, reset};
use futures::FutureExt;
use phoenixmldb_raft::peer_channel::PeerChannel;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::sleep;
use tower::ServiceExt;

/// The delay in each direction.
const DELAY: Duration = Duration::from_millis(25);

/// Time after which a caller notices that the link is cut.
const SILENCE: Duration = Duration::from_millis(500);

pub(super) struct SiteLink {
    other: Weak<World>,
    cuts: Arc<AtomicU64>,
}

impl SiteLink {
    /// Whether a message arrives.
    async fn carries(&self) -> bool {
        sleep(DELAY).await;
        let is_cut = self.cuts.load(Ordering::Relaxed) > 0;
        sleep(if is_cut { SILENCE } else { Duration::ZERO }).await;
        !is_cut
    }
}

impl World {
    /// Lets the nodes reach `other` while `cuts` is 0.
    pub(crate) fn link_to(&self, other: &Arc<Self>, cuts: Arc<AtomicU64>) {
        self.site_link.get_or_init(|| SiteLink { other: Arc::downgrade(other), cuts });
    }
}

pub(super) fn channel(world: Weak<World>, address: String) -> PeerChannel {
    PeerChannel::new(move |request| {
        let (world, address) = (world.upgrade(), address.clone());
        let call = async move {
            let link = world.as_ref().and_then(|world| world.site_link.get()).ok_or_else(refused)?;
            let other = link.other.upgrade().ok_or_else(refused)?;
            if !link.carries().await {
                return Err(refused());
            }
            let response =
                other.client_channel(other.place_of_address(&address).ok_or_else(refused)?).oneshot(request).await;
            if link.carries().await { response } else { Err(reset()) }
        };
        call.boxed()
    })
}
