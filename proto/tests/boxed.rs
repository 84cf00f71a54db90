//! A boxed function behaves like the `async fn` that it is written as.

use phoenixmldb_types::boxed;
use std::fmt::Display;
use std::sync::Arc;

#[tokio::test]
async fn the_future_owns_arguments_that_it_does_not_use() {
    #[boxed]
    async fn owners(_named: Arc<()>, _: Arc<()>, (_, observed): (Arc<()>, &Arc<()>)) -> usize {
        Arc::strong_count(observed)
    }
    let guard = Arc::new(());
    assert_eq!(owners(guard.clone(), guard.clone(), (guard.clone(), &guard)).await, 4);
    assert_eq!(Arc::strong_count(&guard), 1);
}

#[tokio::test]
async fn a_mutable_borrow_ends_with_the_future() {
    #[boxed]
    async fn remove(words: &mut Vec<&str>, word: Option<&str>) {
        words.retain(|known| Some(*known) != word);
    }
    let mut words = vec!["a", "b"];
    remove(&mut words, Some(&String::from("a"))).await;
    assert_eq!(words, ["b"]);
}

#[tokio::test]
async fn it_implements_a_trait_declared_with_async_trait() {
    #[tonic::async_trait]
    trait Lookup {
        type Found;
        async fn find(&self, words: &[&str], start: usize) -> Self::Found;
    }
    struct Offset(usize);
    #[boxed]
    impl Lookup for Offset {
        type Found = Box<dyn Display>;
        async fn find(&self, words: &[&str], mut start: usize) -> Self::Found {
            start += self.0;
            let Some(word) = words.get(start) else { return Box::new(start) };
            Box::new(word.to_uppercase())
        }
    }
    let lookup: &dyn Lookup<Found = _> = &Offset(1);
    assert_eq!(lookup.find(&["a", "b"], 0).await.to_string(), "B");
    assert_eq!(lookup.find(&["a", "b"], 1).await.to_string(), "2");
}
