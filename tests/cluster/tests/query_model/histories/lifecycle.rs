//! The operations that change the history or the identity of a container, applied to it and to its model.

use super::container::Container;
use crate::shared::{create, load};
use phoenixmldb_client::documents::{ListOptions, NewDocument, PutOptions, UpdateOptions};
use phoenixmldb_client::v1::purge_history_request::Documents;
use phoenixmldb_client::v1::{ContainerRules, ContainerSettings, RulesChange};
use phoenixmldb_cluster_tests::answers::Query;
use phoenixmldb_cluster_tests::{cli, ok, until};
use rand::seq::IteratorRandom;

#[derive(Clone, Copy, Debug)]
pub(super) enum Lifecycle {
    Purge,
    Undelete,
    Swap,
    Revert,
    Restore,
    Expiry,
    Schema,
    Backup,
}

impl Lifecycle {
    pub(super) const ALL: [Self; 8] = [
        Self::Purge,
        Self::Undelete,
        Self::Swap,
        Self::Revert,
        Self::Restore,
        Self::Expiry,
        Self::Schema,
        Self::Backup,
    ];
}

impl Container {
    pub(super) async fn undergo(&mut self, step: Lifecycle) {
        match step {
            Lifecycle::Purge => self.purge().await,
            Lifecycle::Undelete => self.undelete().await,
            Lifecycle::Swap => self.revert(true).await,
            Lifecycle::Revert => self.revert(false).await,
            Lifecycle::Restore => self.restore().await,
            Lifecycle::Expiry => self.expire().await,
            Lifecycle::Backup => self.compare_with_restored_copy().await,
            Lifecycle::Schema => self.set_schema().await,
        }
    }

    fn any_name(&mut self) -> String {
        self.documents.keys().choose(&mut self.grammar.random).unwrap().clone()
    }

    /// Reads at earlier timestamps lose these documents, and nothing else.
    async fn purge(&mut self) {
        for _ in 0..3 {
            let name = self.any_name();
            self.delete(&name, None).await;
            self.client.purge_history(self.definition.name, Documents::Name(name.clone())).await.unwrap();
            self.history.iter_mut().for_each(|(_, snapshot)| *snapshot = snapshot.without(&name));
        }
    }

    async fn undelete(&self) {
        let name = self.definition.name;
        self.client.delete_container(name, false).await.unwrap();
        let deleted = self.client.list_deleted_containers().await.unwrap();
        let newest = deleted.iter().filter(|one| one.name == name).max_by_key(|one| one.deleted_timestamp).unwrap();
        self.client.undelete_container(newest.id, name).await.unwrap();
    }

    /// Lends the name to another container for a while.
    async fn swap(&mut self) {
        let name = self.definition.name;
        self.client.rename_container(name, "aside").await.unwrap();
        create(&self.client, name, "", &[]).await;
        load(
            &self.client,
            name,
            vec![NewDocument { name: "decoy".into(), content: "<o/>".into(), metadata: None, label: None }],
        )
        .await;
        let count = Query::new(format!("count(collection('{name}'))"));
        let meanwhile = count.ask(&self.client).await.timestamp();
        self.client.delete_container(name, false).await.unwrap();
        self.client.rename_container("aside", name).await.unwrap();
        assert!(
            count.at(Some(meanwhile)).ask(&self.client).await.texts().is_err(),
            "{name} was another container then"
        );
        // An earlier timestamp may now be refused as ambiguous.
        self.history.clear();
    }

    async fn revert(&mut self, swaps: bool) {
        let name = self.any_name();
        let earlier = self.documents[&name].clone();
        self.put(&name, None).await;
        if swaps {
            self.swap().await;
        }
        self.client.revert(self.definition.name, &name, None).await.unwrap();
        self.documents.insert(name, earlier);
    }

    async fn restore(&mut self) {
        for _ in 0..4 {
            let name = self.grammar.one("name");
            let NewDocument { content, metadata, .. } = self.put_in_model(&name);
            let options = PutOptions { metadata, ..PutOptions::default() };
            self.client.restore_document(self.definition.name, &name, content, options).await.unwrap();
        }
    }

    /// A restore of the container has the same versions, now and at every earlier timestamp of the model.
    async fn compare_with_restored_copy(&self) {
        let name = self.definition.name;
        let settings = ContainerSettings { history_ms: Some(3_600_000), expire_after_ms: None };
        self.client.update_container(name, settings).await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("backup.tar").display().to_string();
        let now = Query::new(format!("count(collection('{name}'))")).ask(&self.client).await.timestamp();
        // A name that was in use before cannot be read at earlier timestamps.
        let copy = format!("copy-{now}");
        ok(&cli(&self.client.nodes(), &["backup", "--to", &file, "--container", name])).clear();
        ok(&cli(&self.client.nodes(), &["restore", "--from", &file, "--container", name, "--as", &copy])).clear();
        for at_timestamp in self.history.iter().map(|(at, _)| Some(*at)).chain([None]) {
            let mut listings = Vec::new();
            for container in [name, copy.as_str()] {
                let options = ListOptions { page_size: 10_000, at_timestamp, ..ListOptions::default() };
                let listed = self.client.list_documents_with(container, options).await.unwrap().documents;
                listings
                    .push(Vec::from_iter(listed.into_iter().map(|info| (info.name, info.version, info.created_ms))));
            }
            assert_eq!(listings[0], listings[1], "{name} at {at_timestamp:?}");
        }
        self.client.delete_container(&copy, false).await.unwrap();
    }

    /// Every later write has to pass the fence of this schema, which accepts all documents.
    async fn set_schema(&self) {
        const RULES: &str = "<schema xmlns='http://purl.oclc.org/dsdl/schematron'><pattern><rule context='/'>\
                             <assert test='*'/></rule></pattern></schema>";
        let rules = Some(ContainerRules { schematron: Some("s/r.sch".to_owned()), ..ContainerRules::default() });
        let change =
            RulesChange { rules, sources: [("s/r.sch".to_owned(), RULES.to_owned())].into(), ..RulesChange::default() };
        self.client.set_rules(self.definition.name, change).await.unwrap();
    }

    /// Lets all documents expire, and stores as many new ones.
    async fn expire(&mut self) {
        let name = self.definition.name;
        let expiry = |period_ms| ContainerSettings { history_ms: None, expire_after_ms: Some(period_ms) };
        self.client.update_container_with(name, expiry(1_000), UpdateOptions { confirm: true }).await.unwrap();
        let count = Query::new(format!("count(collection('{name}'))"));
        until("the documents expire", || async { count.ask(&self.client).await.texts() == Ok(vec!["0".to_owned()]) })
            .await;
        self.client.update_container(name, expiry(0)).await.unwrap();
        let expired = std::mem::take(&mut self.documents).len();
        self.put_batch(2 * expired).await;
    }
}
