//! Fills the metrics history from the node's view of the cluster and from its request counters.

use phoenixmldb_http::limits::HISTORY_INTERVAL_MS;
use phoenixmldb_http::{LocalRequests, MetricsHistory};
use phoenixmldb_node::metrics::counters::{Method, NodeCounters};
use phoenixmldb_process::view::View;
use phoenixmldb_types::Code;
use phoenixmldb_types::clock::Clock;
use std::sync::Arc;
use tokio::time::Sleep;

/// The console polls the running queries, which takes long while a node is down. That is not the latency of an application.
fn is_recorded(method: Method) -> bool {
    method != Method::RunningQueries
}

#[derive(Clone)]
pub(crate) struct MetricsSampler {
    pub(crate) history: Arc<MetricsHistory>,
    pub(crate) view: View,
    pub(crate) counters: Arc<NodeCounters>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl MetricsSampler {
    /// Never returns. `tick` waits for the end of a period, so that this task wakes together with the others.
    pub(crate) async fn run(self, tick: impl Fn(u64) -> Sleep) {
        let methods = Vec::from_iter(Method::ALL.into_iter().filter(|method| is_recorded(*method)));
        let mut earlier_latencies = self.counters.sample().latencies(&methods);
        let mut earlier_errors = self.counters.refusals();
        loop {
            tick(HISTORY_INTERVAL_MS).await;
            let latencies = self.counters.sample().latencies(&methods);
            let errors = self.counters.refusals();
            let recent = latencies.since(&earlier_latencies);
            let quantile_us = |share| if recent.count() == 0 { 0 } else { recent.quantile_us(share) };
            let mut local = LocalRequests {
                succeeded: recent.count(),
                p50_us: quantile_us(0.5),
                p99_us: quantile_us(0.99),
                max_us: quantile_us(1.0),
                ..LocalRequests::default()
            };
            for (key @ (_, code), total) in errors.iter().filter(|((method, _), _)| is_recorded(*method)) {
                let count = total.saturating_sub(earlier_errors.get(key).copied().unwrap_or(0));
                local.add_errors(Code::from_name(code).unwrap_or(Code::Internal), count);
            }
            self.history.record(self.clock.wall_ms(), self.view.fresh().as_ref(), local);
            earlier_latencies = latencies;
            earlier_errors = errors;
        }
    }
}
