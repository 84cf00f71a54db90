//! Container changes through the general control call, also when they are repeated.

use crate::operated::{nodes, operate};
use phoenixmldb_types::{
    CallId, Code, ContainerChange, ContainerName, ContainerOptions, ControlRequest, ControlResponse, Index,
    IndexChange, IndexDefinition, RetentionChange, ShardKeyPath,
};

#[test]
fn the_general_call_changes_containers() {
    operate(nodes(3), async move |cluster| {
        let client = &cluster.world.operator;
        let call = async |name: &str, change: ContainerChange, id| {
            client
                .call(ControlRequest::container(
                    &ContainerName::parse(name).unwrap(),
                    change,
                    Some(CallId(u128::MAX - id)),
                ))
                .await
        };
        let change = async |name: &str, change, id: u128| match call(name, change, id).await.unwrap() {
            ControlResponse::Container(container, is_changed) => (container, is_changed),
            other => panic!("{other:?}"),
        };
        let options = ContainerOptions {
            placement: Default::default(),
            strip_whitespace: true,
            shard_key_path: Some(ShardKeyPath::parse("/order/@customer").unwrap()),
            indexes: [Index::parse("total").unwrap()].into(),
        };
        let create = |if_not_exists| ContainerChange::Create { options: options.clone(), if_not_exists };
        let (created, is_new) = change("first", create(false), 1).await;
        assert_eq!((created.options(), is_new), (options.clone(), true));
        assert!(change("first", create(false), 1).await.1, "a repeated call gets its first response");
        assert!(!change("first", create(true), 2).await.1);
        assert_eq!(call("first", create(false), 3).await.unwrap_err().code, Code::ContainerExists);

        let history = RetentionChange { history_ms: Some(3_600_000), expire_after_ms: None };
        assert_eq!(change("first", ContainerChange::Retention(history), 4).await.0.retention.history_ms, 3_600_000);
        let definition = IndexDefinition::parse("status").unwrap();
        let index = ContainerChange::Indexes(IndexChange::Create { definition, if_not_exists: true, words_version: 0 });
        assert!(change("first", index.clone(), 5).await.1);
        assert!(!change("first", index, 6).await.1);
        let rename = ContainerChange::Rename(ContainerName::parse("second").unwrap());
        assert_eq!(change("first", rename, 7).await.0.name.as_str(), "second");

        let delete = |if_exists| ContainerChange::Delete { if_exists };
        assert_eq!(call("second", delete(false), 8).await.unwrap(), ControlResponse::Deleted(created.id));
        assert_eq!(call("second", delete(true), 9).await.unwrap(), ControlResponse::Done);
        assert_eq!(call("second", delete(false), 10).await.unwrap_err().code, Code::ContainerNotFound);
    });
}
