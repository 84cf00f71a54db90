//! Documents that depend on other files: DTDs, their modules and catalogs.

use crate::shared::{Servers, create, step, texts};
use phoenixmldb_client::Code;
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_cluster_tests::{cli_command, ok, turn};

const ARTICLE: &str = "<!DOCTYPE article SYSTEM 'http://example.org/article.dtd'><article>&journal;</article>";
const DTD: &str = "<!ENTITY % names SYSTEM 'names.ent'> %names; <!ATTLIST article type CDATA 'review'>";
const ENTITIES: &str = "<!ENTITY journal 'Acta'>";
const CATALOG: &str = "<catalog xmlns='urn:oasis:names:tc:entity:xmlns:xml:catalog'>\
    <rewriteSystem systemIdStartString='http://example.org/' rewritePrefix='copies/'/></catalog>";

async fn completed(servers: &Servers, container: &str) -> Vec<String> {
    texts(&servers.client, &format!("doc('{container}/a.xml')/article/(string(@type), string())")).await
}

async fn an_import_reads_the_dtd_through_the_given_catalog(servers: &Servers) {
    let folder = servers.folder();
    for (name, text) in [
        ("articles/a.xml", ARTICLE),
        ("vendor/map.xml", CATALOG),
        ("vendor/copies/article.dtd", DTD),
        ("vendor/copies/names.ent", ENTITIES),
    ] {
        std::fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        std::fs::write(folder.join(name), text).unwrap();
    }
    create(&servers.client, "imported", "", &[]).await;
    let import = |flags: &[&str]| {
        let mut command = cli_command(&servers.endpoints(), &[&["import", "imported", "articles"], flags].concat());
        tokio::task::block_in_place(|| command.current_dir(folder).output().unwrap())
    };
    assert!(!import(&[]).status.success(), "the entity is not declared without the catalog");
    drop(ok(&import(&["--catalog", "vendor/map.xml"])));
    assert_eq!(completed(servers, "imported").await, ["review", "Acta"]);
}

async fn a_put_reads_only_the_parts_of_a_dtd_from_its_container(servers: &Servers) {
    let client = &servers.client;
    create(client, "stored", "", &[]).await;
    assert_eq!(
        client.put_document("stored", "a.xml", ARTICLE).await.unwrap_err().code(),
        Some(Code::MalformedDocument)
    );
    client.put_document("stored", "catalog.xml", CATALOG).await.unwrap();
    for (name, text) in [("copies/article.dtd", DTD), ("copies/names.ent", ENTITIES), ("notes.txt", "private")] {
        client.put_binary("stored", name, "text/plain", text, PutOptions::default()).await.unwrap();
    }
    client.put_document("stored", "a.xml", ARTICLE).await.unwrap();
    assert_eq!(completed(servers, "stored").await, ["review", "Acta"]);
    let including = "<!DOCTYPE a [<!ENTITY notes SYSTEM 'notes.txt'>]><a>&notes;</a>";
    assert_eq!(
        client.put_document("stored", "b.xml", including).await.unwrap_err().code(),
        Some(Code::MalformedDocument)
    );
}

async fn a_stylesheet_finds_a_document_through_a_catalog_and_names_months(servers: &Servers) {
    let client = &servers.client;
    create(client, "styles", "", &[]).await;
    let stylesheet = r#"<p xsl:version="3.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform" xsl:expand-text="yes"
        >{doc('http://example.org/issue.xml')/issue ! format-date(., '[FNn], [MNn]', 'de', (), ())}</p>"#;
    for (name, text) in
        [("catalog.xml", CATALOG), ("copies/issue.xml", "<issue>2026-03-04</issue>"), ("page.xsl", stylesheet)]
    {
        client.put_document("styles", name, text).await.unwrap();
    }
    let query =
        "string(transform(map { 'stylesheet-location': 'styles/page.xsl', 'source-node': document { <a/> } })?output)";
    assert_eq!(texts(client, query).await, ["Mittwoch, März"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catalogs_and_dtds_complete_documents() {
    let _turn = turn().await;
    let servers = Servers::start(1, 1, &[]).await;
    step(an_import_reads_the_dtd_through_the_given_catalog(&servers)).await;
    step(a_put_reads_only_the_parts_of_a_dtd_from_its_container(&servers)).await;
    step(a_stylesheet_finds_a_document_through_a_catalog_and_names_months(&servers)).await;
}
