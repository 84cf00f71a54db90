//! Addresses of other nodes, as flags and the file list them.

use crate::error::{ConfigError, wrong};
use crate::section::Section;
use phoenixmldb_types::NodeName;
use phoenixmldb_types::intent::{PEER_PORT_DEFAULT, peer_address};
use serde_json::Value;
use std::collections::BTreeMap;

/// Checks a host with or without a port. Error: the broken rule.
pub(crate) fn address(text: &str) -> Result<String, String> {
    peer_address(text, PEER_PORT_DEFAULT).map(|_| text.to_owned())
}

/// Reads lists of addresses, and adds the default port where there is none. The second list says where that happened.
pub fn peers(flag: &str, given: &[String]) -> Result<(Vec<String>, Vec<String>), ConfigError> {
    let (mut addresses, mut notes) = (Vec::new(), Vec::new());
    for text in given.iter().flat_map(|list| list.split(',')).map(str::trim).filter(|text| !text.is_empty()) {
        let (address, added) = peer_address(text, PEER_PORT_DEFAULT).map_err(|rule| wrong(flag, rule))?;
        if added {
            notes.push(format!("{text}: no port given, using {PEER_PORT_DEFAULT}"));
        }
        if addresses.contains(&address) {
            return Err(wrong(flag, format!("{address} is listed twice")));
        }
        addresses.push(address);
    }
    Ok((addresses, notes))
}

/// Reads a list of the file. Its entries are addresses, or objects with the address and the name of a node. Returns the
/// addresses, and the names by address.
pub(crate) fn read_peers(
    path: &str,
    value: &Value,
    own: Option<&NodeName>,
) -> Result<(Vec<String>, BTreeMap<String, NodeName>), ConfigError> {
    let list = value.as_array().ok_or_else(|| wrong(path, "must be a list"))?;
    let (mut addresses, mut ids, mut by_address) = (Vec::new(), Vec::new(), BTreeMap::new());
    for (index, entry) in list.iter().enumerate() {
        let path = format!("{path}[{index}]");
        let (id, address) = match entry {
            Value::String(address) => (None, address.clone()),
            Value::Object(_) => {
                let mut section = Section::new(&path, entry)?;
                let id = section.text("id", |text| NodeName::parse(text).map_err(|error| error.to_string()))?;
                let address = section.text("address", |text| Ok(text.to_owned()))?;
                section.finish()?;
                if let Some(id) = &id {
                    if ids.contains(id) || own == Some(id) {
                        return Err(wrong(path, format!("node id {:?} is used twice", id.as_str())));
                    }
                    ids.push(id.clone());
                }
                (id, address.ok_or_else(|| wrong(&path, "address is missing"))?)
            }
            _ => return Err(wrong(path, "a peer must be host:port, or an object with id and address")),
        };
        if let Some(id) = id {
            let whole = peer_address(&address, PEER_PORT_DEFAULT).map_err(|rule| wrong(&path, rule))?.0;
            by_address.insert(whole, id);
        }
        addresses.push(address);
    }
    Ok((peers(path, &addresses)?.0, by_address))
}
