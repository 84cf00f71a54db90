//! Documents of every kind, and the ways to store and read them. No step injects a fault, so they share their servers.

mod batch;
mod binary;
mod content;
mod json;
mod management;
mod metadata;

use crate::shared::{Servers, step};
use phoenixmldb_cluster_tests::turn;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn documents_of_every_kind_keep_their_meaning() {
    let _turn = turn().await;
    let servers = &Servers::start(1, 4, &[]).await;
    servers.step(binary::json_and_binary_documents_survive_export_and_backup(servers)).await;
    servers.step(json::json_is_queried_like_xml_and_returned_as_json(servers)).await;
    servers.step(content::documents_have_the_names_that_people_give_to_files(servers)).await;
    servers.step(content::a_doctype_goes_out_with_its_document(servers)).await;
    // This step lists the stored modules, and the next one leaves one behind.
    servers.step(content::the_output_that_a_query_declares_holds_in_a_cluster(servers)).await;
    servers.step(content::ids_and_links_lead_to_stored_documents(servers)).await;
    step(management::queries_and_commands_manage_documents(servers)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_and_metadata_reach_the_shards_of_other_nodes() {
    let _turn = turn().await;
    let servers = &Servers::steady(3, &[]).await;
    servers.step(metadata::metadata_belongs_to_the_version_of_its_document(servers)).await;
    servers.step(batch::many_documents_are_put_and_read_in_one_call(servers)).await;
}
