//! The settings of a node behind a load balancer: its trusted proxies and its drain delay.

use crate::limits::DRAIN_DELAY_MS_MAX;
use ipnet::IpNet;
use phoenixmldb_types::units;
use std::net::IpAddr;
use std::time::Duration;

pub(super) fn trusted_proxy(text: &str) -> Result<IpNet, String> {
    let text = text.trim();
    let address = text.parse::<IpAddr>().map(|address| IpNet::from(address.to_canonical()));
    match address.or_else(|_| text.parse::<IpNet>()) {
        Ok(network) if network.prefix_len() == 0 => {
            Err(format!("{text} would let every client choose its own address; list only the networks of the proxies"))
        }
        Ok(network) => Ok(network.trunc()),
        Err(_) => Err(format!("{text:?} is not an IP address or a network such as 10.0.0.0/24")),
    }
}

pub(super) fn drain_delay(text: &str) -> Result<Duration, String> {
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
        for (text, expected) in
            [(" 10.0.0.5", "10.0.0.5/32"), ("::ffff:10.0.0.5", "10.0.0.5/32"), ("fd00::1/64", "fd00::/64")]
        {
            assert_eq!(trusted_proxy(text).unwrap().to_string(), expected);
        }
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
