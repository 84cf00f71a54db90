//! Which request a thread or a future works for.

use crate::account::Account;
use crate::ledger;
use crate::shortage::Shortage;
use std::cell::RefCell;
use std::pin::Pin;
use std::task::{Context, Poll};

thread_local! {
    static CURRENT: RefCell<Option<Account>> = const { RefCell::new(None) };
}

/// `None` without a request, and while the thread ends.
pub(crate) fn with_current<T>(read: impl FnOnce(&Account) -> T) -> Option<T> {
    CURRENT.try_with(|current| current.try_borrow().ok()?.as_ref().map(read)).ok().flatten()
}

/// Lends an account to the thread, and takes it back even after a panic.
struct Entered<'a>(&'a mut Option<Account>);

impl<'a> Entered<'a> {
    fn new(account: &'a mut Option<Account>) -> Self {
        let mut entered = Self(account);
        entered.swap();
        entered
    }

    fn swap(&mut self) {
        CURRENT.with_borrow_mut(|current| std::mem::swap(current, self.0));
    }
}

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        self.swap();
    }
}

pin_project_lite::pin_project! {
    /// A future whose allocations are charged to a request.
    pub struct Scoped<F> {
        #[pin]
        future: F,
        account: Option<Account>,
    }
}

impl<F: Future> Future for Scoped<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _entered = Entered::new(this.account);
        this.future.poll(context)
    }
}

impl Account {
    /// Charges the allocations of a future to this request.
    pub fn scope<F: Future>(self, future: F) -> Scoped<F> {
        Scoped { future, account: Some(self) }
    }

    /// Charges the allocations of a function to this request.
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut account = Some(self.clone());
        let _entered = Entered::new(&mut account);
        work()
    }
}

/// The request that this thread works for.
#[must_use]
pub fn current() -> Option<Account> {
    with_current(Account::clone)
}

/// Makes a future that is about to be spawned work for the current request.
pub fn inherit<F: Future>(future: F) -> Scoped<F> {
    Scoped { future, account: current() }
}

/// [`Meter::check`](crate::Meter::check) for the current request.
pub fn check() -> Result<(), Shortage> {
    with_current(|account| account.check()).unwrap_or(Ok(()))
}

/// As [`check`], but a failure is final. It suits code that recovers from errors, and would otherwise report another one.
pub fn check_finally() -> Result<(), Shortage> {
    with_current(|account| account.check().inspect_err(|shortage| account.abandon(*shortage))).unwrap_or(Ok(()))
}

/// [`Meter::cancellation`](crate::Meter::cancellation) for the current request.
#[must_use]
pub fn cancellation() -> Option<Shortage> {
    with_current(|account| account.cancellation()).flatten()
}

/// [`Meter::expect`](crate::Meter::expect) for the current request.
pub fn expect(bytes: u64) -> Result<(), Shortage> {
    with_current(|account| account.expect(bytes)).unwrap_or(Ok(()))
}

/// The limit of the current request, or else that of a new one.
#[must_use]
pub fn request_bytes_max() -> u64 {
    with_current(|account| account.bytes_max()).unwrap_or_else(ledger::request_bytes_max)
}
