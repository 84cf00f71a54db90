apiVersion: v2
name: phoenixmldb
description: A distributed database for XML and JSON documents, with Raft replication, transactions and XQuery 3.1
type: application
# Both follow the version in Cargo.toml.
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
keywords: [database, xml, xquery, raft]
