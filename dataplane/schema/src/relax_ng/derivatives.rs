//! What a pattern expects next, and what remains of it afterwards.
//!
//! Each event takes three steps: find the leaves that could match it, keep those that do, and derive the state by that set. Only the
//! second depends on names and values, so the others are remembered. An element is matched when it ends, so that a state does not
//! depend on those of its ancestors.

use super::table::{EMPTY, Id, Leaves, NOT_ALLOWED, Operation, Pattern, TEXT, Table, has};

impl Table {
    pub(super) fn leaves(&mut self, id: Id, wanted: Leaves) -> Id {
        let has_some = match wanted {
            Leaves::Next(kinds) | Leaves::All(kinds) => self.has(id, kinds),
            Leaves::Required => self.end_attributes(id, NOT_ALLOWED) == NOT_ALLOWED,
        };
        if !has_some {
            return NOT_ALLOWED;
        }
        self.remembered(Operation::Leaves(wanted), id, |table| match table.get(id) {
            Pattern::Choice(_) => table.each(id, |table, member| table.leaves(member, wanted)),
            Pattern::Group(first, _) if matches!(wanted, Leaves::Next(_)) && !table.is_nullable(first) => {
                table.leaves(first, wanted)
            }
            Pattern::Group(one, other) | Pattern::Interleave(one, other) => {
                let both = [table.leaves(one, wanted), table.leaves(other, wanted)];
                table.choice(&both)
            }
            Pattern::OneOrMore(inner) | Pattern::Open { rest: inner, .. } => table.leaves(inner, wanted),
            _ => id,
        })
    }

    /// What remains of a pattern after an event that matches exactly these leaves.
    pub(super) fn derive(&mut self, id: Id, matched: Id) -> Id {
        let is_attribute = self.has(matched, has::ATTRIBUTE);
        if !self.has(id, if is_attribute { has::ATTRIBUTE } else { has::CONTENT }) {
            return NOT_ALLOWED;
        }
        let pattern = self.get(id);
        if let Pattern::Text
        | Pattern::List(_)
        | Pattern::Data { .. }
        | Pattern::Attribute { .. }
        | Pattern::Element { .. } = pattern
        {
            let rest = if id == TEXT { TEXT } else { EMPTY };
            return self.members(&matched).binary_search(&id).map_or(NOT_ALLOWED, |_| rest);
        }
        self.remembered(Operation::Derive(matched), id, |table| match pattern {
            Pattern::Group(first, second) if !is_attribute => {
                let within = Pattern::Group(table.derive(first, matched), second);
                let behind = if table.is_nullable(first) { table.derive(second, matched) } else { NOT_ALLOWED };
                let both = [table.add(within), behind];
                table.choice(&both)
            }
            Pattern::Group(one, other) | Pattern::Interleave(one, other) => {
                let join = if matches!(pattern, Pattern::Group(..)) { Pattern::Group } else { Pattern::Interleave };
                let both = [join(table.derive(one, matched), other), join(one, table.derive(other, matched))];
                let both = both.map(|each| table.add(each));
                table.choice(&both)
            }
            Pattern::OneOrMore(inner) => {
                let rest = Pattern::Group(table.derive(inner, matched), table.choice(&[id, EMPTY]));
                table.add(rest)
            }
            Pattern::Choice(_) => table.each(id, |table, member| table.derive(member, matched)),
            open => table.with_operands(open, |table, rest| table.derive(rest, matched)),
        })
    }

    /// What remains at the end of a start tag. With [`EMPTY`] as the replacement, no attribute is required.
    pub(super) fn end_attributes(&mut self, id: Id, replacement: Id) -> Id {
        if !self.has(id, has::ATTRIBUTE) {
            return id;
        }
        self.remembered(Operation::EndAttributes(replacement), id, |table| match table.get(id) {
            Pattern::Attribute { .. } => replacement,
            other => table.with_operands(other, |table, operand| table.end_attributes(operand, replacement)),
        })
    }

    /// The patterns that an element matches if it ends in this state. An incomplete one counts as all that it could have become.
    pub(super) fn ended(&mut self, state: Id) -> Id {
        let is_complete = self.is_nullable(state);
        self.each(state, |table, member| match table.get(member) {
            Pattern::Open { element, rest } if table.is_nullable(rest) == is_complete => element,
            _ => NOT_ALLOWED,
        })
    }
}
