//! Turns the answers of the nodes into the files of a bundle, and lists what is missing. Pure.

use crate::error::CliError;
use crate::output::document;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, Event, GetNodeMetricsResponse};
use phoenixmldb_client::{ClientError, Code};
use phoenixmldb_status::{Report, details, render};
use serde_json::json;
use std::collections::BTreeMap;

pub(super) struct EndpointAnswers {
    pub(super) endpoint: String,
    pub(super) view: Result<ClusterSnapshot, ClientError>,
    pub(super) events: Result<Vec<Event>, ClientError>,
}

pub(super) struct Answers {
    pub(super) endpoints: Vec<EndpointAnswers>,
    /// The members in the best view, by name.
    pub(super) nodes: Vec<(String, Result<GetNodeMetricsResponse, ClientError>)>,
}

impl Answers {
    /// The most recent view, preferably of a node with a quorum, and the index of its endpoint.
    pub(super) fn best_view(&self) -> Option<(usize, &ClusterSnapshot)> {
        let views = self.endpoints.iter().enumerate();
        let views = views.filter_map(|(index, answers)| Some((index, answers.view.as_ref().ok()?)));
        views.min_by_key(|(_, view)| (!view.quorum, view.nodes.is_empty(), view.view_age_ms))
    }

    /// A failed login may have had the password in place of the user name.
    fn remove_unverified_names(&mut self) {
        let views = self.endpoints.iter_mut().filter_map(|answers| answers.view.as_mut().ok());
        let refusals = views.filter_map(|view| view.security_details.as_mut()).flat_map(|found| &mut found.refusals);
        for refusal in refusals.filter(|refusal| refusal.code != Code::PermissionDenied.name()) {
            refusal.user.clear();
        }
    }
}

#[derive(serde::Serialize)]
pub(super) struct Missing {
    pub(super) what: String,
    pub(super) why: String,
}

#[derive(Default)]
pub(super) struct Bundle {
    /// The text of each file, by its path.
    pub(super) files: BTreeMap<String, String>,
    pub(super) missing: Vec<Missing>,
}

/// Names come from the network, and must not lead out of the directory into which the archive is unpacked.
fn file_name(name: &str) -> String {
    let is_safe = |index: usize, letter: char| letter.is_ascii_alphanumeric() || (index > 0 && "-.".contains(letter));
    name.char_indices().map(|(index, letter)| if is_safe(index, letter) { letter } else { '_' }).collect()
}

impl Bundle {
    pub(super) fn new(mut answers: Answers, now: jiff::Timestamp) -> Result<Self, CliError> {
        answers.remove_unverified_names();
        let mut bundle = Self::default();
        for EndpointAnswers { endpoint, view, .. } in &answers.endpoints {
            match view {
                Ok(view) => bundle.add_json(&format!("views/{}.json", file_name(endpoint)), "ClusterView", view)?,
                Err(error) => bundle.add_missing(format!("the view from {endpoint}"), error),
            }
        }
        let cluster = answers.best_view().map(|(_, cluster)| cluster);
        match cluster {
            Some(cluster) => {
                bundle.files.insert("status.txt".to_owned(), render(cluster) + &details(cluster));
                bundle.add_json("status.json", "ClusterStatus", &Report::new(cluster))?;
            }
            None => bundle.add_missing("status, metrics and configuration", "no endpoint has answered"),
        }
        bundle.add_events(&answers.endpoints, cluster)?;
        let members = cluster.iter().flat_map(|cluster| &cluster.nodes);
        let mut versions: BTreeMap<&str, &str> =
            members.map(|node| (node.name.as_str(), node.version.as_str())).collect();
        for (name, answer) in &answers.nodes {
            match answer {
                Ok(node) => {
                    bundle.add_node(name, node)?;
                    // Unlike the version in the view, this one names the commit.
                    if !node.version.is_empty() {
                        versions.insert(name, &node.version);
                    }
                }
                Err(error) => bundle.add_missing(format!("the metrics and configuration of {name}"), error),
            }
        }
        let versions = json!({ "client": phoenixmldb_usage::version(), "nodes": versions });
        bundle.add_json("versions.json", "Versions", &versions)?;
        let manifest = json!({ "created": format!("{now:.0}"), "missing": bundle.missing });
        bundle.add_json("manifest.json", "SupportBundleManifest", &manifest)?;
        Ok(bundle)
    }

    fn add_json(&mut self, path: &str, kind: &str, value: &impl serde::Serialize) -> Result<(), CliError> {
        self.files.insert(path.to_owned(), format!("{:#}\n", document(kind, value)?));
        Ok(())
    }

    fn add_missing(&mut self, what: impl Into<String>, why: impl std::fmt::Display) {
        self.missing.push(Missing { what: what.into(), why: why.to_string() });
    }

    /// The event log needs a control leader. Without one, the view still has the latest events.
    fn add_events(&mut self, endpoints: &[EndpointAnswers], cluster: Option<&ClusterSnapshot>) -> Result<(), CliError> {
        let complete = endpoints.iter().find_map(|answers| answers.events.as_ref().ok());
        if complete.is_none() {
            let errors = endpoints.iter().filter_map(|answers| answers.events.as_ref().err());
            let why: Vec<String> = errors.map(ToString::to_string).collect();
            self.add_missing("the complete event log", why.join("; "));
        }
        match complete.or(cluster.map(|cluster| &cluster.events)) {
            Some(events) => self.add_json("events.json", "EventList", events),
            None => Ok(()),
        }
    }

    fn add_node(&mut self, name: &str, node: &GetNodeMetricsResponse) -> Result<(), CliError> {
        let directory = format!("nodes/{}", file_name(name));
        self.files.insert(format!("{directory}/metrics.txt"), node.text.clone());
        self.add_json(&format!("{directory}/configuration.json"), "Configuration", &node.configuration)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::admin_v1::{RefusedCall, SecurityView};

    fn unreachable() -> ClientError {
        ClientError::Unreachable { tried: vec![("a:1".to_owned(), "connection refused".to_owned())] }
    }

    fn endpoint(address: &str, view: Result<ClusterSnapshot, ClientError>) -> EndpointAnswers {
        EndpointAnswers { endpoint: address.to_owned(), view, events: Err(unreachable()) }
    }

    fn bundle(endpoints: Vec<EndpointAnswers>) -> Bundle {
        Bundle::new(Answers { endpoints, nodes: Vec::new() }, jiff::Timestamp::UNIX_EPOCH).unwrap()
    }

    #[test]
    fn a_cluster_that_is_down_yields_the_reasons() {
        let bundle = bundle(vec![endpoint("a:1", Err(unreachable()))]);
        assert_eq!(bundle.files.keys().collect::<Vec<_>>(), ["manifest.json", "versions.json"]);
        assert!(bundle.files["manifest.json"].contains("the view from a:1"));
    }

    #[test]
    fn the_side_with_a_quorum_provides_status_and_recent_events() {
        let view = |quorum, text: &str| {
            let events = vec![Event { text: text.to_owned(), ..Event::default() }];
            Ok(ClusterSnapshot { quorum, events, ..ClusterSnapshot::default() })
        };
        let bundle = bundle(vec![endpoint("a:1", view(false, "minority")), endpoint("b:1", view(true, "majority"))]);
        assert!(bundle.files["events.json"].contains("majority"));
        assert!(bundle.files["views/a_1.json"].contains("minority"));
        assert_eq!(bundle.missing[0].what, "the complete event log");
    }

    #[test]
    fn the_user_name_of_a_failed_login_is_left_out() {
        let refusal = |user: &str, code: Code| RefusedCall {
            user: user.to_owned(),
            code: code.name().to_owned(),
            ..RefusedCall::default()
        };
        let refusals = vec![refusal("mistyped-secret", Code::Unauthenticated), refusal("anna", Code::PermissionDenied)];
        let security_details = Some(SecurityView { refusals, ..SecurityView::default() });
        let view = ClusterSnapshot { security_details, ..ClusterSnapshot::default() };
        let text: String = bundle(vec![endpoint("a:1", Ok(view))]).files.into_values().collect();
        assert!(text.contains("anna") && !text.contains("mistyped-secret"), "{text}");
    }

    #[test]
    fn a_name_cannot_leave_its_directory() {
        assert_eq!(["node-1.a", "..", "../x", "[::1]:7"].map(file_name), ["node-1.a", "_.", "_._x", "___1__7"]);
    }
}
