//! Text and vector searches give the same results in a restored container, whenever its backup was taken.

use crate::shared::load;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_cluster_tests::answers::Query;
use phoenixmldb_cluster_tests::{cli, ok, small_single, turn, until};

fn passages(shift: usize) -> impl Iterator<Item = NewDocument> {
    (0..400).map(move |n| {
        let content =
            format!("<p n='{n}'><t>kettle {}</t><v>{} 40</v></p>", "red ".repeat((n + shift) % 7), (n + shift) % 400);
        NewDocument { name: n.to_string(), content: content.into(), ..NewDocument::default() }
    })
}

fn searches(container: &str) -> [Query; 2] {
    let all = format!("collection('{container}')/p");
    [
        format!("for $p score $s in {all}[t contains text 'red'] order by $s descending, number($p/@n)"),
        format!("for $p in {all} let $s := dbxml:similarity($p/v, [1, 1]) order by $s descending"),
    ]
    .map(|ranking| Query::new(format!("subsequence({ranking} return concat($p/@n, ' ', $s), 1, 5)")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_during_a_build_or_of_the_time_before_it_restores_the_searches() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (_node, client) = small_single(folder.path()).await;
    let run = |args: &[&str]| drop(ok(&cli(&client.nodes(), args)));
    let file = |name: &str| folder.path().join(name).display().to_string();
    let answers = async |container: &str| {
        let [words, vectors] = searches(container);
        [words.ask(&client).await, vectors.ask(&client).await]
    };
    client.create_container("c", Default::default(), false).await.unwrap();
    load(&client, "c", passages(0)).await;
    let earlier = answers("c").await;
    load(&client, "c", passages(3)).await;
    let current = answers("c").await;
    assert_ne!(earlier[1].texts(), current[1].texts());

    for definition in ["t as text", "v as vector(2)"] {
        client.create_index("c", definition, false).await.unwrap();
    }
    run(&["backup", "--to", &file("current")]);
    run(&["backup", "--to", &file("earlier"), "--at", &earlier[0].timestamp().to_string()]);
    for (name, expected) in [("current", current), ("earlier", earlier)] {
        run(&["restore", "--from", &file(name), "--container", "c", "--as", name]);
        until("both searches use their indexes", || async {
            let found = answers(name).await;
            assert_eq!(found.each_ref().map(|it| it.texts()), expected.each_ref().map(|it| it.texts()), "{name}");
            found.iter().flat_map(|it| it.shards()).all(|shard| shard.found_by.contains("the index"))
        })
        .await;
    }
}
