//! What one batch of a bulk update may read and change.
//!
//! Batches give the result of a single transaction only if none of them sees what another has changed. So a batch changes
//! only its own documents, and reads no others of their container.

use phoenixmldb_coordinator::change::DocumentKey;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::{ContainerId, ContainerName, DocumentName, MapContainer};

pub(crate) struct BatchScope {
    pub(crate) container: ContainerId,
    /// Sorted by name, as a scan would return them.
    pub(crate) names: Vec<DocumentName>,
}

/// The error of a bulk update that reads the container which it changes a second time.
pub(crate) fn reads_own_container(container: &ContainerName) -> CoordinatorError {
    CoordinatorError::BulkUpdate {
        reason: format!(
            "the query reads other documents of {container} while it changes that container, so a batch would see the \
             changes of earlier ones"
        ),
        help: "compute what the update needs from those documents in a separate query, and pass it as a variable",
    }
}

impl BatchScope {
    pub(crate) fn check_read(&self, container: &MapContainer) -> Result<(), CoordinatorError> {
        if container.id == self.container { Err(reads_own_container(&container.name)) } else { Ok(()) }
    }

    pub(crate) fn check_change(&self, container: &ContainerName, key: &DocumentKey) -> Result<(), CoordinatorError> {
        if key.container == self.container && self.names.binary_search(&key.name).is_ok() {
            return Ok(());
        }
        Err(CoordinatorError::BulkUpdate {
            reason: format!(
                "an update refers to {container}/{}, but a bulk update can change only the document that its outermost \
                 loop has reached",
                key.name
            ),
            help: "loop over the documents that are to change, with one bulk update for each container; to copy or \
                   move documents, use cp or mv",
        })
    }
}
