//! Decides whom a request comes from when it arrives through a proxy. Pure.
//!
//! Each proxy appends the address of its own peer to `X-Forwarded-For`, and a client can put anything in front of that.
//! So the list is read from the right, and the first address that is not a trusted proxy is the client.

use axum::http::HeaderMap;
use phoenixmldb_proto::FORWARDED_PREFIX;
use phoenixmldb_types::connection::Forwarded;
use phoenixmldb_types::{Connection, Network};
use std::net::{IpAddr, SocketAddr};

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_PROTO: &str = "x-forwarded-proto";

/// Each of these shows that a request has passed through a proxy.
const SIGNS_OF_PROXY: [&str; 7] =
    [FORWARDED_FOR, FORWARDED_PROTO, FORWARDED_PREFIX, "forwarded", "via", "x-forwarded-host", "x-real-ip"];

/// The peers whose `X-Forwarded-*` headers are believed.
#[derive(Clone, Default)]
pub(crate) struct TrustedProxies(pub(crate) Vec<Network>);

/// The comma-separated entries of all lines of a header. They stay bytes, so that whatever a client has put on a line
/// cannot make the proxy's entry unreadable.
fn entries<'a>(headers: &'a HeaderMap, name: &'static str) -> impl DoubleEndedIterator<Item = &'a [u8]> {
    let lines = headers.get_all(name).into_iter();
    lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

/// Some proxies add the port, or the brackets of an IPv6 address.
fn address(entry: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(entry).ok()?;
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let address = bare.parse::<IpAddr>().or_else(|_| text.parse::<SocketAddr>().map(|socket| socket.ip()));
    address.ok().map(|address| address.to_canonical())
}

impl TrustedProxies {
    fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(address))
    }

    /// `None` if the entry that should name the client is not an address.
    fn client(&self, headers: &HeaderMap) -> Option<IpAddr> {
        let mut client = None;
        for entry in entries(headers, FORWARDED_FOR).rev() {
            let hop = address(entry)?;
            client = Some(hop);
            if !self.contains(hop) {
                break;
            }
        }
        client
    }

    /// Returns the connection as it applies to one request. Removes the path prefix of an untrusted peer, so that the
    /// HTTP API can rely on any that it finds.
    pub(crate) fn resolve(&self, connection: &Connection, headers: &mut HeaderMap) -> Connection {
        let is_forwarded = SIGNS_OF_PROXY.iter().any(|name| headers.contains_key(*name));
        if !self.contains(connection.remote.ip()) {
            headers.remove(FORWARDED_PREFIX);
            // A proxy on this host that is listed as 127.0.0.1 may connect from ::1. Its clients must not become local.
            let has_local_proxy = self.0.iter().any(|network| network.first().is_loopback());
            let is_local_proxy = is_forwarded && has_local_proxy && connection.remote.ip().is_loopback();
            let forwarded = is_local_proxy.then_some(Forwarded { client: None, is_tls: false });
            return Connection { forwarded, has_unlisted_proxy: is_forwarded, ..connection.clone() };
        }
        let forwarded = is_forwarded.then(|| Forwarded {
            client: self.client(headers),
            is_tls: headers.contains_key(FORWARDED_PROTO)
                && entries(headers, FORWARDED_PROTO).all(|scheme| scheme.eq_ignore_ascii_case(b"https")),
        });
        Connection { forwarded, ..connection.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    fn proxies() -> TrustedProxies {
        TrustedProxies(["127.0.0.1/32", "10.1.0.0/16", "192.0.2.1/32"].map(|text| text.parse().unwrap()).to_vec())
    }

    fn resolve(peer: &str, lines: &[&[u8]], scheme: Option<&'static str>) -> Connection {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append(FORWARDED_FOR, HeaderValue::from_bytes(line).unwrap());
        }
        if let Some(scheme) = scheme {
            headers.insert(FORWARDED_PROTO, HeaderValue::from_static(scheme));
        }
        proxies().resolve(&Connection::plain(peer.parse().unwrap()), &mut headers)
    }

    #[test]
    fn the_client_is_the_last_address_that_is_not_a_trusted_proxy() {
        let cases: [(&[&[u8]], &str); 11] = [
            (&[], "10.1.0.1:7"),
            (&[b"203.0.113.9"], "203.0.113.9:0"),
            (&[b"198.51.100.1, 203.0.113.9 ,10.1.0.2"], "203.0.113.9:0"),
            (&[b"198.51.100.1", b"203.0.113.9", b"10.1.0.2"], "203.0.113.9:0"),
            (&[b"\xff\xfe, 203.0.113.9:4711"], "203.0.113.9:0"),
            (&[b"[2001:db8::1]:4711"], "[2001:db8::1]:0"),
            (&[b"[2001:db8::1]"], "[2001:db8::1]:0"),
            (&[b"::ffff:203.0.113.9"], "203.0.113.9:0"),
            (&[b"10.1.0.3, 10.1.0.2"], "10.1.0.3:0"),
            (&[b"203.0.113.9, unknown"], "10.1.0.1:7"),
            (&[b""], "10.1.0.1:7"),
        ];
        for (lines, expected) in cases {
            assert_eq!(resolve("10.1.0.1:7", lines, None).client().to_string(), expected, "{lines:?}");
        }
    }

    #[test]
    fn the_headers_of_an_unlisted_proxy_only_hide_the_origin() {
        let direct = Connection::plain("10.2.0.1:7".parse().unwrap());
        let relayed = resolve("10.2.0.1:7", &[b"127.0.0.1"], Some("https"));
        assert_eq!((relayed.origin(), relayed), (None, Connection { has_unlisted_proxy: true, ..direct }));
        for sign in SIGNS_OF_PROXY {
            let mut headers = HeaderMap::from_iter([(sign.parse().unwrap(), HeaderValue::from_static("x"))]);
            let by =
                TrustedProxies::default().resolve(&Connection::plain("127.0.0.1:7".parse().unwrap()), &mut headers);
            assert!(!by.is_local() && by.origin().is_none(), "{sign}");
        }
        for (peer, is_kept) in [("10.2.0.1:7", false), ("10.1.0.1:7", true)] {
            let mut headers = HeaderMap::new();
            headers.insert(FORWARDED_PREFIX, HeaderValue::from_static("/db"));
            proxies().resolve(&Connection::plain(peer.parse().unwrap()), &mut headers);
            assert_eq!(headers.contains_key(FORWARDED_PREFIX), is_kept, "{peer}");
        }
    }

    #[test]
    fn a_forwarded_request_can_lose_privileges_but_never_gain_them() {
        // Local, near, private.
        for (peer, client, scheme, expected) in [
            ("127.0.0.1:7", None, None, (true, true, true)),
            ("[::1]:7", None, None, (true, true, true)),
            ("[::1]:7", Some("127.0.0.1"), Some("https"), (false, false, false)),
            ("127.0.0.1:7", None, Some("https"), (false, false, true)),
            ("127.0.0.1:7", Some("203.0.113.9"), None, (false, false, false)),
            ("127.0.0.1:7", Some("127.0.0.1, 10.1.0.9"), None, (false, true, false)),
            ("127.0.0.1:7", Some("unknown"), None, (false, false, false)),
            ("127.0.0.1:7", Some("10.9.9.9"), Some("https"), (false, true, true)),
            ("127.0.0.1:7", Some("10.9.9.9"), Some("https, http"), (false, true, false)),
            ("10.1.0.1:7", Some("127.0.0.1"), Some("https"), (false, true, false)),
            ("192.0.2.1:7", Some("127.0.0.1"), Some("https"), (false, false, false)),
        ] {
            let lines: Vec<&[u8]> = client.map(str::as_bytes).into_iter().collect();
            let by = resolve(peer, &lines, scheme);
            assert_eq!((by.is_local(), by.is_near(), by.is_private()), expected, "{peer} {client:?} {scheme:?}");
        }
    }
}
