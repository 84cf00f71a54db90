//! The queries of a generated application give the same result on a cluster as in the engine alone, between random writes.

use super::comparisons::Comparisons;
use super::queries_wanted;
use crate::shared::{Servers, create, document, load};
use futures::StreamExt;
use phoenixmldb_client::v1::{TypedValue, Variable};
use phoenixmldb_client::{Client, TransactionOptions};
use phoenixmldb_cluster_tests::answers::{Query, Reply};
use phoenixmldb_cluster_tests::{cli, ok, random, turn};
use phoenixmldb_differential::{CONTAINERS, Case, Generator, MODULE, Model, Write};

/// Queries between two rounds of writes.
const QUERIES_PER_ROUND: usize = 40;

fn query(case: &Case) -> Query {
    let bound = |variable: &phoenixmldb_differential::Variable| {
        let typed = |value: &String| TypedValue { r#type: format!("xs:{}", variable.type_name), value: value.clone() };
        Variable { name: variable.name.clone(), values: variable.values.iter().map(typed).collect() }
    };
    Query { variables: case.variables.iter().map(bound).collect(), ..Query::new(&case.text) }
}

struct Run {
    client: Client,
    generator: Generator,
    model: Model,
    comparisons: Comparisons,
}

impl Run {
    async fn load(&mut self) {
        let writes = self.generator.documents();
        writes.iter().for_each(|write| self.model.apply(write));
        for container in &CONTAINERS {
            create(&self.client, container.name, container.shard_key_path, container.indexes).await;
            let own = writes.iter().filter(|write| write.container == container.name);
            let documents = own.map(|write| document(&write.name, write.text.clone().unwrap()));
            load(&self.client, container.name, documents).await;
        }
    }

    fn next_write(&mut self) -> Write {
        let write = self.generator.write();
        self.model.apply(&write);
        write
    }

    /// Where the model fails, any reply is accepted: a plan may avoid an error or meet another one first (XQuery 3.1 §2.3.4).
    fn compare(&mut self, when: &str, case: &Case, reply: &Reply) {
        let expected = self.model.answer(case);
        if expected.is_ok() {
            self.comparisons.with_model(when, &query(case), &expected, reply);
        } else {
            self.comparisons.count(&expected);
        }
    }

    async fn write(&mut self) {
        let write = self.next_write();
        match write.text {
            Some(text) => drop(self.client.put_document(write.container, &write.name, text).await.unwrap()),
            None => drop(self.client.delete_document(write.container, &write.name, true).await.unwrap()),
        }
    }

    async fn queries(&mut self) {
        let cases: Vec<Case> = (0..QUERIES_PER_ROUND).map(|_| self.generator.query()).collect();
        let asked = futures::stream::iter(&cases).map(async |case| query(case).ask(&self.client).await);
        let replies: Vec<Reply> = asked.buffered(4).collect().await;
        for (case, reply) in cases.iter().zip(replies) {
            self.compare("now", case, &reply);
        }
    }

    /// The shards know nothing of a transaction's writes, but its queries must see them.
    async fn transaction(&mut self) {
        let txn = self.client.begin(TransactionOptions::default()).await.unwrap();
        for _ in 0..6 {
            let write = self.next_write();
            match write.text {
                Some(text) => drop(txn.put(write.container, &write.name, text).await.unwrap()),
                None => drop(txn.delete(write.container, &write.name, true).await.unwrap()),
            }
        }
        for _ in 0..QUERIES_PER_ROUND / 4 {
            let case = self.generator.query();
            self.compare("in a transaction", &case, &query(&case).ask_in(&txn).await);
        }
        txn.commit().await.unwrap();
    }

    async fn update(&mut self) {
        let update = self.generator.update();
        if !self.model.update(&update) {
            return;
        }
        let Query { text, variables, options } = query(&update);
        let updated = self.client.execute_with(&text, variables, options).await;
        updated.unwrap_or_else(|error| panic!("{update}: {error}"));
        let all = Case::new("collection('orders')".to_owned());
        self.compare(&format!("after {update}"), &all, &query(&all).ask(&self.client).await);
        // After a wrong update, every later query would differ too.
        self.comparisons.assert_agreement();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn generated_queries_give_the_same_result_as_plain_evaluation() {
    let _turn = turn().await;
    // With few shards, each has enough documents for indexes and caches to be worthwhile.
    let servers = Servers::steady(3, &[]).await;
    let module = servers.folder().join("shop.xqm");
    std::fs::write(&module, MODULE).unwrap();
    drop(ok(&cli(&servers.endpoints(), &["module", "put", module.to_str().unwrap()])));

    let mut run = Run {
        client: servers.client.clone(),
        generator: Generator::new(random::seed()),
        model: Model::default(),
        comparisons: Comparisons::default(),
    };
    run.load().await;
    while run.comparisons.total < queries_wanted(200, 6_000) {
        run.queries().await;
        run.update().await;
        run.transaction().await;
        run.write().await;
    }
    let comparisons = run.comparisons;
    comparisons.assert_agreement();
    assert!(
        comparisons.errors * 10 < comparisons.total && comparisons.empty * 2 < comparisons.total,
        "{comparisons:?}"
    );
}
