//! Random names, which keep the files and the reports of concurrent commands apart.

use crate::job::{Cause, JobError};
use ring::rand::SystemRandom;

pub(crate) fn random_number() -> Result<u64, JobError> {
    let random = ring::rand::generate::<[u8; 8]>(&SystemRandom::new());
    let random = random.map_err(|_| JobError::new(Cause::Failed, "the system supplies no random numbers"))?;
    Ok(u64::from_be_bytes(random.expose()))
}

pub(crate) fn random_name() -> Result<String, JobError> {
    Ok(format!("{:016x}", random_number()?))
}
