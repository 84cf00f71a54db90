//! The settings of a node behind a load balancer: its trusted proxies and its drain delay.

use crate::limits::DRAIN_DELAY_MS_MAX;
use phoenixmldb_types::{Network, units};
use std::time::Duration;

pub(crate) fn trusted_proxy(text: &str) -> Result<Network, String> {
    let network: Network = text.parse()?;
    if network.is_everything() {
        return Err(format!(
            "{network} would let every client choose its own address; list only the networks of the proxies"
        ));
    }
    Ok(network)
}

pub(crate) fn drain_delay(text: &str) -> Result<Duration, String> {
    let delay = units::duration(text)?;
    if delay > Duration::from_millis(DRAIN_DELAY_MS_MAX) {
        return Err(format!("the delay must be at most {} minutes", DRAIN_DELAY_MS_MAX / 60_000));
    }
    Ok(delay)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trusted_proxy_is_an_address_or_a_proper_network() {
        assert_eq!(trusted_proxy("fd00::1/64").unwrap().to_string(), "fd00::/64");
        for invalid in ["", "lb.example.com", "10.0.0.5:80", "10.0.0.0/33", "0.0.0.0/0", "::/0"] {
            assert!(trusted_proxy(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn the_drain_delay_is_a_bounded_duration() {
        assert_eq!(drain_delay("0"), Ok(Duration::ZERO));
        assert_eq!(drain_delay("10m"), Ok(Duration::from_secs(600)));
        for invalid in ["11m", "-1s", "soon"] {
            assert!(drain_delay(invalid).is_err(), "{invalid}");
        }
    }
}
