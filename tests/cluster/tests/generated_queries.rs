//! Generated queries give the same result on a cluster as in the engine alone, between random writes and updates.
//!
//! `PHOENIXMLDB_QUERIES` sets the number of queries, and `PHOENIXMLDB_SEED` repeats a run.

use futures::StreamExt;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::query::QueryResult;
use phoenixmldb_client::v1::{ContainerOptions, QueryOptions, TypedValue, Variable};
use phoenixmldb_client::{Client, ClientError, TransactionOptions};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, drill_size, formed, ok, random, turn};
use phoenixmldb_differential::{Answer, CONTAINERS, Case, Generator, MODULE, Model, Tally, Write};
use phoenixmldb_local::LocalCluster;

/// Queries between two rounds of writes.
const QUERIES_PER_ROUND: usize = 40;

fn variables(case: &Case) -> Vec<Variable> {
    let bound = |variable: &phoenixmldb_differential::Variable| {
        let typed = |value: &String| TypedValue { r#type: format!("xs:{}", variable.type_name), value: value.clone() };
        Variable { name: variable.name.clone(), values: variable.values.iter().map(typed).collect() }
    };
    case.variables.iter().map(bound).collect()
}

fn options() -> QueryOptions {
    QueryOptions { max_results: 1_000_000, ..QueryOptions::default() }
}

fn answer(result: Result<QueryResult, ClientError>) -> Answer {
    result.map(|result| result.items.into_iter().map(|item| item.text).collect()).map_err(|error| error.to_string())
}

struct Run {
    client: Client,
    generator: Generator,
    model: Model,
    tally: Tally,
}

impl Run {
    async fn load(&mut self) {
        let writes = self.generator.documents();
        writes.iter().for_each(|write| self.model.apply(write));
        let document = |write: &Write| NewDocument {
            name: write.name.clone(),
            content: write.text.clone().unwrap().into(),
            metadata: None,
        };
        for batch in writes.chunk_by(|one, other| one.container == other.container).flat_map(|all| all.chunks(500)) {
            let results = self.client.put_documents(batch[0].container, batch.iter().map(document).collect()).await;
            assert!(results.unwrap().iter().all(Result::is_ok));
        }
    }

    async fn write(&mut self, write: &Write) {
        self.model.apply(write);
        match &write.text {
            Some(text) => drop(self.client.put_document(write.container, &write.name, text.clone()).await.unwrap()),
            None => drop(self.client.delete_document(write.container, &write.name, true).await.unwrap()),
        }
    }

    async fn queries(&mut self) {
        let cases: Vec<Case> = (0..QUERIES_PER_ROUND).map(|_| self.generator.query()).collect();
        let client = &self.client;
        let asked = cases.iter().map(|case| client.query_with(&case.text, variables(case), options()));
        let results: Vec<_> = futures::stream::iter(asked).buffered(4).collect().await;
        for (case, result) in cases.iter().zip(results) {
            self.tally.compare(case, &self.model.answer(case), &answer(result));
        }
    }

    /// The shards know nothing of a transaction's writes, but its queries must see them.
    async fn transaction(&mut self) {
        let txn = self.client.begin(TransactionOptions::default()).await.unwrap();
        for _ in 0..6 {
            let write = self.generator.write();
            self.model.apply(&write);
            match write.text {
                Some(text) => drop(txn.put(write.container, &write.name, text).await.unwrap()),
                None => drop(txn.delete(write.container, &write.name, true).await.unwrap()),
            }
        }
        for _ in 0..QUERIES_PER_ROUND / 4 {
            let mut case = self.generator.query();
            case.text += " (: in a transaction with writes :)";
            let found = answer(txn.execute_with(&case.text, variables(&case), options()).await);
            self.tally.compare(&case, &self.model.answer(&case), &found);
        }
        txn.commit().await.unwrap();
    }

    async fn update(&mut self) {
        let update = self.generator.update();
        if !self.model.update(&update) {
            return;
        }
        let all = Case::new("collection('orders')".to_owned());
        let found = match self.client.execute_with(&update.text, variables(&update), options()).await {
            Ok(_) => answer(self.client.query(&all.text).await),
            failed => answer(failed),
        };
        let expected = self.model.answer(&all);
        self.tally.compare(&update, &expected, &found);
        if found != expected {
            // Every later query would differ too.
            self.tally.assert_agreement();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn generated_queries_give_the_same_result_as_plain_evaluation() {
    let _turn = turn().await;
    let default = drill_size(600, 20_000);
    let queries = std::env::var("PHOENIXMLDB_QUERIES").map_or(default, |count| count.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    // With few shards, each has enough documents for indexes and caches to be worthwhile.
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, &["--shards", "3"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    let module = folder.path().join("shop.xqm");
    std::fs::write(&module, MODULE).unwrap();
    drop(ok(&cli(&cluster.endpoints(), &["module", "put", module.to_str().unwrap()])));
    for container in &CONTAINERS {
        let shard_key_path = container.shard_key_path.to_owned();
        let options = ContainerOptions { shard_key_path, ..ContainerOptions::default() };
        client.create_container(container.name, options, false).await.unwrap();
        for index in container.indexes {
            client.create_index(container.name, index, false).await.unwrap();
        }
    }

    let generator = Generator::new(random::seed());
    let mut run = Run { client, generator, model: Model::default(), tally: Tally::default() };
    run.load().await;
    while run.tally.wants_more(queries) {
        run.queries().await;
        run.update().await;
        run.transaction().await;
        let write = run.generator.write();
        run.write(&write).await;
    }
    let Tally { queries, errors, empty, .. } = run.tally;
    println!("{queries} queries, of which {errors} fail and {empty} are empty in plain evaluation");
    run.tally.assert_agreement();
}
