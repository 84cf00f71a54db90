//! Variables in scope, and their slots.
//!
//! Slots are never reused within a function, so that a closure may capture any of them at any time. An inline function
//! has a frame of its own. A variable of an outer frame is captured into it, through all frames between them.

use super::plan::{Plan, Slot};
use hashbrown::HashMap;
use phoenixmldb_xdm::QName;

/// The frame of a function that is being compiled.
#[derive(Default)]
pub(crate) struct Frame {
    /// The variables in scope, in the order of their declarations.
    variables: Vec<QName>,
    /// The slots of the variables of each name, the innermost last.
    slots: HashMap<QName, Vec<Slot>>,
    next: Slot,
    /// The slots that may hold a deferred error, in ascending order.
    fallible: Vec<Slot>,
    /// For each slot, the [readers](Scopes::reader) that have referred to it.
    readers: HashMap<Slot, Vec<u32>>,
    /// The values of the `let` variables that hold the hits of a search.
    hits: HashMap<Slot, Plan>,
    /// Captured variables: slot in the surrounding frame, and slot here.
    pub(crate) captures: Vec<(Slot, Slot)>,
    captured: Vec<(QName, usize, Slot)>,
}

/// The frames of the surrounding functions, the innermost last.
#[derive(Default)]
pub(crate) struct Scopes {
    frames: Vec<Frame>,
    /// In a stylesheet, the element whose expression is being compiled.
    pub(crate) reader: Option<u32>,
}

impl Scopes {
    pub(crate) fn push_frame(&mut self) {
        self.frames.push(Frame::default());
    }

    /// Continues a frame that has ended with this many slots.
    pub(crate) fn resume_frame(&mut self, slots: usize) {
        self.frames.push(Frame { next: slots, ..Frame::default() });
    }

    /// Reserves consecutive slots, and returns the first.
    pub(crate) fn slots(&mut self, count: usize) -> Slot {
        let frame = self.top();
        frame.next += count;
        frame.next - count
    }

    /// Ends a function. Returns its captures and its number of slots.
    pub(crate) fn pop_frame(&mut self) -> (Vec<(Slot, Slot)>, usize) {
        let frame = self.frames.pop().expect("every frame that ends was begun");
        (frame.captures, frame.next)
    }

    fn top(&mut self) -> &mut Frame {
        self.frames.last_mut().expect("expressions are compiled inside a frame")
    }

    /// Reserves a slot without a name.
    pub(crate) fn slot(&mut self) -> Slot {
        let frame = self.top();
        frame.next += 1;
        frame.next - 1
    }

    /// Declares a variable.
    pub(crate) fn bind(&mut self, name: QName) -> Slot {
        let slot = self.slot();
        self.bind_to(name, slot);
        slot
    }

    pub(crate) fn bind_to(&mut self, name: QName, slot: Slot) {
        let frame = self.top();
        frame.slots.entry(name.clone()).or_default().push(slot);
        frame.variables.push(name);
    }

    pub(crate) fn hits(&mut self) -> &mut HashMap<Slot, Plan> {
        &mut self.top().hits
    }

    /// Notes that the newest slot may hold a deferred error.
    pub(crate) fn mark_fallible(&mut self, slot: Slot) {
        self.top().fallible.push(slot);
    }

    /// A captured variable always counts as fallible.
    pub(crate) fn is_fallible(&mut self, slot: Slot) -> bool {
        let frame = self.top();
        frame.fallible.binary_search(&slot).is_ok() || frame.captures.iter().any(|(_, inner)| *inner == slot)
    }

    /// The number of variables in scope, to leave the scope later.
    pub(crate) fn mark(&mut self) -> usize {
        self.top().variables.len()
    }

    pub(crate) fn release(&mut self, mark: usize) {
        let Frame { variables, slots, .. } = self.top();
        for name in variables.drain(mark.min(variables.len())..) {
            slots.get_mut(&name).and_then(Vec::pop);
        }
    }

    pub(crate) const fn is_in_inline_function(&self) -> bool {
        self.frames.len() > 1
    }

    pub(crate) fn readers(&self, slot: Slot) -> &[u32] {
        self.frames.last().and_then(|frame| frame.readers.get(&slot)).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn names(&self) -> Vec<QName> {
        self.frames.iter().flat_map(|frame| frame.variables.iter().cloned()).collect()
    }

    /// The slot of a variable in the innermost frame. Captures the variable if it belongs to an outer frame.
    pub(crate) fn find(&mut self, name: &QName) -> Option<Slot> {
        let depth = self.frames.len();
        let declared = |level: usize| Some((level, *self.frames[level].slots.get(name)?.last()?));
        let (home, mut slot) = (0..depth).rev().find_map(declared)?;
        if let Some(reader) = self.reader {
            self.frames[home].readers.entry(slot).or_default().push(reader);
        }
        for frame in self.frames.iter_mut().take(depth).skip(home + 1) {
            let known = frame.captured.iter().find(|(known, from, _)| known == name && *from == slot);
            slot = match known {
                Some((_, _, inner)) => *inner,
                None => {
                    let inner = frame.next;
                    frame.next += 1;
                    frame.captures.push((slot, inner));
                    frame.captured.push((name.clone(), slot, inner));
                    inner
                }
            };
        }
        Some(slot)
    }
}
