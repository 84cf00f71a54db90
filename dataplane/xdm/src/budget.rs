//! The budget of a query: fuel, memory, stack, a flag that cancels it, and a deadline. The host checks the deadline,
//! because this crate reads no clock.
//!
//! Memory is what the values of the query hold now, not everything that it ever allocated. Code that makes a value
//! takes bytes with [`QueryBudget::hold`]. Code that runs an expression calls [`QueryBudget::shrink_to`] afterwards
//! with what was held before plus the size of the result, because everything else that the expression made has been
//! dropped. These figures stop a query before it makes a value that is too large, and are the same on every machine.
//!
//! On a server, a budget also observes what its request has really allocated, whether or not any code has charged it.

use crate::error::{Error, Result, fail};
use crate::{Atomic, Str, limits, size};
use phoenixmldb_memory::{Meter, Shortage};
use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Steps between two checks of the deadline: about a tenth of a millisecond of evaluation.
const STEPS_PER_PROBE_DEFAULT: u64 = 4_096;

/// A bound that a query ran into. Each has an error code of this engine, which `try … catch` cannot catch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Limit {
    /// Steps of evaluation.
    Fuel,
    /// The deadline that the host has set.
    Deadline,
    /// The host has cancelled the query.
    Cancelled,
    /// Bytes held by values.
    Memory,
    /// Bytes of stack, which functions use that call each other.
    Stack,
    /// Number of items in the result.
    ResultItems,
    /// Bytes of the serialized result.
    ResultBytes,
    /// The memory of the node, which other requests are using.
    NodeMemory,
}

impl Limit {
    /// All variants, to look codes up.
    pub const ALL: [Self; 8] = [
        Self::Fuel,
        Self::Deadline,
        Self::Cancelled,
        Self::Memory,
        Self::Stack,
        Self::ResultItems,
        Self::ResultBytes,
        Self::NodeMemory,
    ];

    /// The local name of the error's code.
    #[must_use]
    pub fn code(self) -> &'static str {
        match self {
            Self::Fuel => "PXLM0001",
            Self::Deadline => "PXLM0002",
            Self::Cancelled => "PXLM0003",
            Self::Memory => "PXLM0004",
            Self::Stack => "PXLM0005",
            Self::ResultItems => "PXLM0006",
            Self::ResultBytes => "PXLM0007",
            Self::NodeMemory => "PXLM0008",
        }
    }

    /// The bound that an error is about; `None` for other errors.
    #[must_use]
    pub fn of(error: &Error) -> Option<Self> {
        // This is asked for almost every error, so codes of the specifications are ruled out first.
        if !error.code.local.starts_with("PXLM") || error.code.uri != crate::error::ERROR_NAMESPACE {
            return None;
        }
        Self::ALL.into_iter().find(|limit| error.code.local == limit.code())
    }

    /// Makes the error for this bound. `message` says what the bound was.
    pub fn exceeded(self, message: impl Into<String>) -> Box<Error> {
        fail(self.code(), message)
    }
}

/// The payload with which a host unwinds an evaluation that it will start again on another thread. It is no fault.
#[derive(Debug)]
pub struct Interruption;

impl Interruption {
    /// Continues unwinding if a caught payload is an interruption, and returns any other.
    #[must_use]
    pub fn pass_on(payload: Box<dyn Any + Send>) -> Box<dyn Any + Send> {
        if payload.is::<Self>() { std::panic::resume_unwind(payload) } else { payload }
    }
}

/// The error of a query whose request cannot have more memory.
#[cold]
#[must_use]
pub fn out_of_memory(shortage: Shortage) -> Box<Error> {
    let limit = match shortage {
        Shortage::TooLarge { .. } => Limit::Memory,
        Shortage::Crowded { .. } => Limit::NodeMemory,
    };
    limit.exceeded(shortage.to_string())
}

/// Fails for good once the request of this thread lacks memory. It is for work without a budget, such as compiling.
pub fn check_request_memory() -> Result<()> {
    phoenixmldb_memory::check_finally().map_err(out_of_memory)
}

/// Writes a number of bytes for people, in the largest unit that fits: bytes, KiB or MiB.
#[must_use]
pub fn bytes_text(bytes: u64) -> String {
    match bytes {
        0..1_024 => format!("{bytes} bytes"),
        1_024..1_048_576 => format!("{} KiB", bytes / 1_024),
        _ => format!("{} MiB", bytes / 1_048_576),
    }
}

/// The budget of one query. Loops and constructors of values charge it; it is shared with whoever may cancel the query.
///
/// Only the query's thread changes what is spent and held, so plain loads and stores are enough. Retained bytes may be
/// given back by any thread, namely the one that drops the last reference to what they paid for.
pub struct QueryBudget {
    fuel_max: u64,
    memory_bytes_max: u64,
    stack_bytes_max: u64,
    spent: AtomicU64,
    held_bytes: AtomicU64,
    retained_bytes: AtomicU64,
    stack_bytes: AtomicU64,
    peak_bytes: AtomicU64,
    cancelled: AtomicBool,
    deadline_passed: Option<Box<dyn Fn() -> bool + Send + Sync>>,
    /// The request for which the budget was made.
    request: Option<Meter>,
}

impl fmt::Debug for QueryBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueryBudget")
            .field("spent", &self.spent)
            .field("held_bytes", &self.held_bytes)
            .finish_non_exhaustive()
    }
}

impl Default for QueryBudget {
    fn default() -> Self {
        Self::new(u64::MAX, None)
    }
}

impl QueryBudget {
    /// A budget of `fuel_max` steps. `deadline_passed` is called regularly and ends the query when it returns true.
    /// Memory and stack are bounded by [`limits::QUERY_MEMORY_BYTES_DEFAULT`] and
    /// [`limits::QUERY_STACK_BYTES_DEFAULT`], and by the limit of the current request.
    #[must_use]
    pub fn new(fuel_max: u64, deadline_passed: Option<Box<dyn Fn() -> bool + Send + Sync>>) -> Self {
        let request_bytes_max = phoenixmldb_memory::request_bytes_max();
        Self {
            fuel_max,
            memory_bytes_max: limits::QUERY_MEMORY_BYTES_DEFAULT.min(request_bytes_max),
            // An endless recursion should end with an error that says so.
            stack_bytes_max: limits::QUERY_STACK_BYTES_DEFAULT.min(request_bytes_max / 2),
            request: phoenixmldb_memory::current().map(|account| Meter::clone(&account)),
            spent: 0.into(),
            held_bytes: 0.into(),
            retained_bytes: 0.into(),
            stack_bytes: 0.into(),
            peak_bytes: 0.into(),
            cancelled: false.into(),
            deadline_passed,
        }
    }

    /// Replaces the bound for the memory that values hold.
    #[must_use]
    pub fn with_memory(mut self, bytes_max: u64) -> Self {
        self.memory_bytes_max = bytes_max;
        self
    }

    /// Replaces the bound for the stack of nested calls.
    #[must_use]
    pub fn with_stack(mut self, bytes_max: u64) -> Self {
        self.stack_bytes_max = bytes_max;
        self
    }

    /// Cancels the query: its next check returns an error.
    pub fn cancel(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }

    /// Steps charged so far.
    pub fn spent(&self) -> u64 {
        self.spent.load(Ordering::Relaxed)
    }

    /// The largest number of bytes that was held and retained at one time.
    pub fn peak_bytes(&self) -> u64 {
        self.peak_bytes.load(Ordering::Relaxed)
    }

    /// The bound for the stack, in bytes.
    pub fn stack_bytes_max(&self) -> u64 {
        self.stack_bytes_max
    }

    /// Records the stack that is in use. It has a bound of its own, and counts as memory of the request.
    pub fn set_stack_bytes(&self, bytes: u64) {
        let growth = bytes.wrapping_sub(self.stack_bytes.swap(bytes, Ordering::Relaxed)).cast_signed();
        if let Some(request) = &self.request {
            request.add(growth);
            // The next check reports a refusal.
            let _has_room = request.check_room(growth.try_into().unwrap_or(0));
        }
    }

    /// Fails if the request has to end, or if the node has no room for `more_bytes`.
    #[inline]
    fn check_request(&self, more_bytes: u64) -> Result<()> {
        self.request.as_ref().map_or(Ok(()), |request| request.check_room(more_bytes).map_err(out_of_memory))
    }

    /// Charges steps of work. Errors: [`Limit::Fuel`], and those of [`Self::probe`].
    pub fn charge(&self, steps: u64) -> Result<()> {
        let before = self.spent.load(Ordering::Relaxed);
        let after = before.saturating_add(steps);
        self.spent.store(after, Ordering::Relaxed);
        if after > self.fuel_max {
            return Err(Limit::Fuel.exceeded(format!("the query exceeded the limit of {} steps", self.fuel_max)));
        }
        let is_due = before / STEPS_PER_PROBE_DEFAULT != after / STEPS_PER_PROBE_DEFAULT;
        if is_due || self.request.as_ref().is_some_and(Meter::is_alarmed) { self.probe() } else { Ok(()) }
    }

    /// Charges for work on a number. Only long numbers cost anything. Errors: those of [`Self::charge`].
    pub fn charge_number(&self, number: &Atomic) -> Result<()> {
        match size::of_number(number) / limits::NUMBER_BYTES_PER_STEP {
            0 => Ok(()),
            steps => self.charge(steps),
        }
    }

    /// Converts a value to text, and charges for it if the value is a long number. Errors: those of [`Self::charge`].
    pub fn text_of(&self, value: &Atomic) -> Result<Str> {
        self.charge_number(value)?;
        Ok(value.to_str())
    }

    /// Appends the text of a value to `out`, and charges as [`Self::text_of`] does. Errors: those of [`Self::charge`].
    pub fn write_text(&self, value: &Atomic, out: &mut String) -> Result<()> {
        self.charge_number(value)?;
        value.write_to(out);
        Ok(())
    }

    /// Checks the cancel flag, the deadline and the request's memory now. Called by work whose single steps take long.
    /// Errors: [`Limit::Cancelled`], [`Limit::Deadline`], [`Limit::Memory`], [`Limit::NodeMemory`].
    pub fn probe(&self) -> Result<()> {
        if self.cancelled.load(Ordering::Relaxed) {
            return Err(Limit::Cancelled.exceeded("the query was cancelled"));
        }
        if self.deadline_passed.as_ref().is_some_and(|passed| passed()) {
            return Err(Limit::Deadline.exceeded("the query exceeded its deadline"));
        }
        self.check_request(0)
    }

    /// Bytes that values hold now.
    #[inline]
    pub fn held_bytes(&self) -> u64 {
        self.held_bytes.load(Ordering::Relaxed)
    }

    /// Takes bytes for a value; before the value is made, if its size is known. Error: [`Limit::Memory`], and then
    /// nothing is taken.
    pub fn hold(&self, bytes: u64) -> Result<()> {
        let held = self.held_bytes().saturating_add(bytes);
        self.fits(held.saturating_add(self.retained_bytes()))?;
        self.check_request(bytes)?;
        self.held_bytes.store(held, Ordering::Relaxed);
        Ok(())
    }

    /// Whether so many more bytes stay within the limits of the query and of its request. Unlike [`Self::hold`], it never
    /// cancels the request, so it suits data that the query can do without.
    pub fn has_room(&self, bytes: u64) -> bool {
        let fits = |used: u64, max: u64| used.saturating_add(bytes) <= max;
        fits(self.held_bytes().saturating_add(self.retained_bytes()), self.memory_bytes_max)
            && phoenixmldb_memory::current().is_none_or(|request| fits(request.bytes(), request.bytes_max()))
    }

    /// Bytes that are retained now; see [`Self::retain`].
    #[inline]
    pub fn retained_bytes(&self) -> u64 {
        self.retained_bytes.load(Ordering::Relaxed)
    }

    /// Takes bytes for data that outlives the expression that makes it, such as the table of a join.
    /// [`Self::shrink_to`] does not give them back. Error: [`Limit::Memory`], and then nothing is taken.
    pub fn retain(&self, bytes: u64) -> Result<()> {
        let retained = self.retained_bytes().saturating_add(bytes);
        self.fits(retained.saturating_add(self.held_bytes()))?;
        self.check_request(0)?;
        self.retained_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Gives retained bytes back.
    pub fn release(&self, bytes: u64) {
        let given_back = |retained: u64| Some(retained.saturating_sub(bytes));
        let done = self.retained_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, given_back);
        done.expect("there is always a next value");
    }

    /// Checks that `bytes` are within the bound for memory, and updates the peak.
    fn fits(&self, bytes: u64) -> Result<()> {
        if bytes > self.memory_bytes_max {
            let max = bytes_text(self.memory_bytes_max);
            return Err(Limit::Memory.exceeded(format!("the query exceeded its memory limit of {max}")));
        }
        if bytes > self.peak_bytes() {
            self.peak_bytes.store(bytes, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Gives held bytes back until only `bytes` are held. Does nothing when fewer are held.
    #[inline]
    pub fn shrink_to(&self, bytes: u64) {
        if bytes < self.held_bytes() {
            self.held_bytes.store(bytes, Ordering::Relaxed);
        }
    }
}

/// Retained bytes that are given back when the charge is dropped, on whichever thread that happens.
#[derive(Debug)]
pub(crate) struct Charge {
    budget: Arc<QueryBudget>,
    bytes: AtomicU64,
}

impl Charge {
    /// Retains bytes. `None` when the budget has no room for them.
    pub(crate) fn take(budget: &Arc<QueryBudget>, bytes: u64) -> Option<Self> {
        budget.retain(bytes).ok()?;
        Some(Self { budget: budget.clone(), bytes: bytes.into() })
    }

    /// Retains more bytes. Returns whether the budget has room for them.
    pub(crate) fn grow(&self, bytes: u64) -> bool {
        let fits = self.budget.retain(bytes).is_ok();
        if fits {
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        fits
    }

    /// Gives back everything above `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: u64) {
        let spare = self.bytes.get_mut().saturating_sub(bytes);
        *self.bytes.get_mut() -= spare;
        self.budget.release(spare);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.budget.release(*self.bytes.get_mut());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(result: Result<()>) -> Option<Limit> {
        Limit::of(&result.unwrap_err())
    }

    #[test]
    fn every_bound_has_its_own_code() {
        let budget = QueryBudget::new(10, None).with_memory(1_000);
        assert!(budget.charge(10).is_ok());
        assert_eq!(limit(budget.charge(1)), Some(Limit::Fuel));
        assert_eq!(limit(budget.hold(1_001)), Some(Limit::Memory));
        budget.cancel();
        assert_eq!(limit(budget.probe()), Some(Limit::Cancelled));
        let late = QueryBudget::new(u64::MAX, Some(Box::new(|| true)));
        assert_eq!(limit(late.charge(STEPS_PER_PROBE_DEFAULT)), Some(Limit::Deadline));
        assert_eq!(Limit::of(&fail("FORG0001", "")), None);
    }

    #[test]
    fn memory_that_was_given_back_can_be_taken_again() {
        let budget = QueryBudget::default().with_memory(100);
        for _ in 0..10 {
            let before = budget.held_bytes();
            budget.hold(90).unwrap();
            budget.shrink_to(before + 5);
            budget.shrink_to(before + 50);
            assert_eq!(budget.held_bytes(), before + 5);
            budget.shrink_to(before);
        }
        assert_eq!((budget.held_bytes(), budget.peak_bytes()), (0, 90));
        budget.hold(u64::MAX).unwrap_err();
        assert_eq!(budget.held_bytes(), 0);
    }

    #[test]
    fn retained_bytes_are_not_given_back_by_shrinking() {
        let budget = QueryBudget::default().with_memory(100);
        budget.hold(30).unwrap();
        budget.retain(60).unwrap();
        assert_eq!(limit(budget.hold(11)), Some(Limit::Memory));
        budget.shrink_to(0);
        assert_eq!((budget.held_bytes(), budget.retained_bytes(), budget.peak_bytes()), (0, 60, 90));
        assert_eq!(limit(budget.retain(41)), Some(Limit::Memory));
        budget.release(60);
        budget.hold(100).unwrap();
    }

    #[test]
    fn a_charge_gives_back_what_it_took() {
        let budget = Arc::new(QueryBudget::default().with_memory(100));
        let mut charge = Charge::take(&budget, 60).unwrap();
        assert!(charge.grow(30) && !charge.grow(11));
        assert!(Charge::take(&budget, 11).is_none());
        charge.shrink_to(50);
        assert_eq!(budget.retained_bytes(), 50);
        drop(charge);
        assert_eq!(budget.retained_bytes(), 0);
    }
}
