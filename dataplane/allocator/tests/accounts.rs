//! What requests are charged for their real allocations.

use phoenixmldb_allocator::TrackingAllocator;
use phoenixmldb_memory::samples::largest_requests;
use phoenixmldb_memory::{Account, Meter, Shortage, check, expect, inherit};
use phoenixmldb_xdm::{Limit, QueryBudget};
use std::hint::black_box;

#[global_allocator]
static ALLOCATOR: TrackingAllocator = TrackingAllocator;

const MIB: u64 = 1 << 20;

fn block(mib: u64) -> Vec<u8> {
    black_box(Vec::with_capacity((mib * MIB) as usize))
}

/// Whole mebibytes, which hides the few small blocks of the test itself.
fn mib(meter: &Meter) -> u64 {
    meter.bytes() / MIB
}

#[test]
fn small_blocks_of_any_size_are_charged_within_a_tenth() {
    // A tenth of this is more than five standard errors.
    const TOTAL_BYTES: u64 = 96 * MIB;
    for size in [8, 24, 100, 1_000, 4_096, 20_000, 40_000] {
        let account = Account::default();
        let count = TOTAL_BYTES as usize / size;
        let mut blocks = Vec::with_capacity(count);
        account.enter(|| blocks.extend((0..count).map(|_| black_box(Vec::<u8>::with_capacity(size)))));
        assert!(account.bytes().abs_diff(TOTAL_BYTES) < TOTAL_BYTES / 10, "{} for blocks of {size}", account.bytes());
        drop(blocks);
        assert_eq!(account.bytes(), 0);
    }
}

#[test]
fn a_block_is_credited_to_its_owner_whoever_frees_it() {
    let (owner, other) = (Account::default(), Account::default());
    let mut grown = owner.enter(|| block(1));
    owner.enter(|| grown.reserve_exact(5 * MIB as usize));
    let _own = other.enter(|| block(2));
    assert_eq!((mib(&owner), mib(&other)), (5, 2));
    std::thread::scope(|scope| scope.spawn(|| other.enter(|| drop(grown))).join().unwrap());
    assert_eq!((mib(&owner), mib(&other)), (0, 2));
    assert!(owner.peak_bytes() >= 5 * MIB);
}

#[test]
fn a_future_is_charged_only_for_its_own_work() {
    let account = Account::default();
    let task = account.enter(|| inherit(async { block(3) }));
    let _blocks = futures::executor::block_on(async { (task.await, block(7)) });
    assert_eq!(mib(&account), 3);
}

#[test]
fn what_a_request_leaves_behind_no_longer_counts() {
    let account = Account::default();
    let meter = Meter::clone(&account);
    let left = account.enter(|| block(900));
    assert_eq!(mib(&largest_requests(MIB)[0]), 900);
    drop(account);
    assert!(largest_requests(900 * MIB).is_empty());
    drop(left);
    assert_eq!(meter.bytes(), 0);
}

#[test]
fn a_cached_value_counts_again_when_the_cache_lets_go() {
    let account = Account::default();
    let _value = account.enter(|| block(4));
    let exemption = account.exempt(100 * MIB);
    assert_eq!(account.bytes(), 0);
    drop(exemption);
    assert_eq!(mib(&account), 4);
}

#[test]
fn a_request_fails_while_it_exceeds_its_limit_and_after_a_cancellation() {
    let account = Account::with_limit(10 * MIB);
    let too_large = Err(Shortage::TooLarge { limit_bytes: 10 * MIB });
    account.enter(|| {
        let _first = block(4);
        assert_eq!((check(), expect(7 * MIB)), (Ok(()), too_large));
        let second = block(7);
        assert_eq!((check(), check()), (too_large, too_large));
        drop(second);
        assert_eq!(check(), Ok(()));
        account.cancel();
        assert!(matches!(check(), Err(Shortage::Crowded { .. })));
    });
    assert_eq!(check(), Ok(()));
}

#[test]
fn every_budget_ends_at_the_first_step_after_an_uncharged_allocation() {
    let account = Account::with_limit(10 * MIB);
    account.enter(|| {
        let budget = QueryBudget::default();
        budget.set_stack_bytes(4 * MIB);
        budget.charge(1).unwrap();
        let _uncharged = block(7);
        assert_eq!(Limit::of(&budget.charge(1).unwrap_err()), Some(Limit::Memory));
        budget.set_stack_bytes(0);
        budget.charge(1).unwrap();
        account.cancel();
        assert!(budget.charge(1).is_err());
    });
}
