//! Finds, opens and checks archives in directories, buckets and pipes. None of this needs a cluster.

mod inspect;
mod keys;
pub(crate) mod locations;
pub(crate) mod new_file;
pub(crate) mod origin;
pub(crate) mod pipes;
pub(crate) mod repository;
mod volumes;

pub use inspect::{Inventory, ListedBackup, RepositoryCheck, UnusableFile};
pub use keys::create_key;
pub use locations::{ReadGuard, Storage, shown};
pub use origin::Origin;
pub use pipes::{check_one_input, is_dash};
