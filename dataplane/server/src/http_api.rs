//! Gives the HTTP API its share of the data node's memory and disk.

use phoenixmldb_http::{Backend, HttpApi, MetricsHistory, NodeResources, TemporaryFile};
use phoenixmldb_node::{CoordinatorError, DataNode, SpillFile, request_bodies_bytes_max};
use phoenixmldb_process::ports::dispatch::{HttpServices, LocalServices};
use std::io;
use std::sync::Arc;

struct Spooled(SpillFile);

impl TemporaryFile for Spooled {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        // The errors of a spill file speak of sorting.
        let full = |_: CoordinatorError| io::Error::other("there is not enough disk space for temporary files");
        self.0.append(bytes).map(drop).map_err(full)
    }

    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.0.read(offset, bytes).map_err(io::Error::other)
    }
}

pub(crate) fn handler(services: LocalServices, node: &DataNode, metrics_history: Arc<MetricsHistory>) -> HttpServices {
    let space = node.spill_space();
    let resources = NodeResources {
        bodies_bytes_max: usize::try_from(request_bodies_bytes_max()).unwrap_or(usize::MAX),
        create_file: Arc::new(move || Ok(Box::new(Spooled(space.create_file().map_err(io::Error::other)?)))),
    };
    let backend = Backend {
        data: node.local_services(),
        access: services.admin.access(),
        admin: services.admin,
        gate: Some(services.gate),
        metrics_history,
    };
    let api = Arc::new(HttpApi::new(backend, services.map, resources));
    HttpServices { grpc: api.grpc_services(), handler: Arc::new(move |request| api.clone().handle(request)) }
}
