//! Fetches query statistics while a screen shows them. They are not recorded, because recordings are shared.

use crate::event::Event;
use crate::limits::{SHAPES_MAX, STATISTICS_INTERVAL_MS_MIN};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::QueryOrder;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// `client` is `None` while a recording is shown.
pub async fn fetch(client: Option<&Client>, order: QueryOrder) -> Event {
    let Some(client) = client else { return Event::Statistics(Err("recordings have no query statistics".to_owned())) };
    let answer = client.list_query_statistics(order, SHAPES_MAX).await;
    Event::Statistics(answer.map(Arc::new).map_err(|error| error.to_string()))
}

/// Sends statistics in the `wanted` order until either channel is closed. A new order is fetched at once.
pub async fn poll<F: Future<Output = Event>>(
    fetch: impl Fn(QueryOrder) -> F,
    interval_ms: u32,
    mut wanted: watch::Receiver<Option<QueryOrder>>,
    events: mpsc::Sender<Event>,
) {
    let interval = Duration::from_millis(interval_ms.max(STATISTICS_INTERVAL_MS_MIN).into());
    loop {
        let order = *wanted.borrow_and_update();
        let repeat = async {
            let Some(order) = order else { return events.closed().await };
            while events.send(fetch(order).await).await.is_ok() {
                tokio::time::sleep(interval).await;
            }
        };
        tokio::select! {
            () = repeat => return,
            changed = wanted.changed() => if changed.is_err() { return },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, timeout};

    #[tokio::test(start_paused = true)]
    async fn statistics_are_fetched_only_while_they_are_wanted() {
        let (want, wanted) = watch::channel(None);
        let (events, mut heard) = mpsc::channel(1);
        let fetch = |order: QueryOrder| std::future::ready(Event::Statistics(Err(order.as_str_name().to_owned())));
        let listen = async move {
            let mut next = async || match timeout(Duration::from_secs(60), heard.recv()).await {
                Ok(Some(Event::Statistics(Err(order)))) => Some(order),
                _ => None,
            };
            assert_eq!(next().await, None);
            let begun = Instant::now();
            want.send_replace(Some(QueryOrder::Time));
            assert_eq!([next().await.unwrap(), next().await.unwrap()], ["QUERY_ORDER_TIME"; 2]);
            want.send_replace(Some(QueryOrder::Calls));
            assert_eq!(next().await.unwrap(), "QUERY_ORDER_CALLS");
            assert_eq!(begun.elapsed(), Duration::from_secs(2));
            want.send_replace(None);
            assert_eq!(next().await, None);
        };
        tokio::join!(poll(fetch, 100, wanted, events), listen);
    }
}
