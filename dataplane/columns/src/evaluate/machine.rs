//! Evaluates the expressions of a plan for one document. Every `None` leaves the document undecided.

use super::cells::{Address, Cell, Cells};
use super::searches::{Searches, push_text};
use super::specialize::SpecializedPlan;
use super::steps::{Steps, put_in_order};
use crate::limits::BATCH_WORK_MAX;
use crate::long_values;
use crate::values::ValueKind;
use phoenixmldb_xdm::atomic::{arithmetic, compare};
use phoenixmldb_xdm::{Atomic, AtomicType, Str};
use phoenixmldb_xquery::distribute::columnar::ITEMS;
use phoenixmldb_xquery::distribute::columnar::{Expression, Focus, SearchUse};
use phoenixmldb_xquery::fulltext::ranking::Statistics;
use std::ops::Range;

/// The constant operand of a comparison.
#[derive(Clone)]
enum Comparand {
    Text(Str),
    Number(f64),
    Other,
}

/// Whether a comparison of a long value holds, if its summary tells.
fn compare_long(summary: &str, op: compare::Op, text: &str) -> Option<bool> {
    match op {
        compare::Op::Eq | compare::Op::Ne => (!long_values::may_equal(summary, text)).then_some(op == compare::Op::Ne),
        _ => long_values::order(summary, text).map(|order| op.holds(Some(order))),
    }
}

/// Gives the value, if any, that stands for an item.
type Conversion<'b, 's> = fn(&Machine<'b, 's>, Cell) -> Option<Option<Cell>>;

/// An expression appends its items to the stack, and a variable is a range of the stack.
pub(super) struct Machine<'b, 's> {
    pub(super) cells: Cells<'b>,
    steps: &'b mut Steps<'s>,
    searches: &'b mut Searches<'s>,
    plan: &'b SpecializedPlan,
    document: u32,
    is_json: bool,
    stack: Vec<Cell>,
    variables: Vec<Range<usize>>,
    /// By the call that computes them.
    comparands: Vec<Option<Comparand>>,
    /// The items that have been visited so far, and how many there may be after the current document.
    pub(super) work: usize,
    work_max: usize,
}

impl<'b, 's> Machine<'b, 's> {
    pub(super) fn new(
        plan: &'b SpecializedPlan,
        steps: &'b mut Steps<'s>,
        searches: &'b mut Searches<'s>,
        cells: Cells<'b>,
    ) -> Self {
        let mut variables = vec![0..0; plan.variables];
        variables.extend((0..plan.singletons.len()).map(|at| at..at + 1));
        Self {
            cells,
            steps,
            searches,
            plan,
            document: 0,
            is_json: false,
            stack: Vec::new(),
            variables,
            comparands: Vec::new(),
            work: 0,
            work_max: 0,
        }
    }

    /// The items of the plan's body for a document, and what they refer to.
    #[inline]
    pub(super) fn run(&mut self, document: u32) -> Option<(&[Cell], &Cells<'b>)> {
        self.document = document;
        self.is_json = self.cells.segment.paths.json.contains(document as usize);
        self.stack.clear();
        self.stack.extend(self.plan.singletons.iter().map(|path| Cell::Node(Address::new(*path, document))));
        self.work += 1 + self.stack.len();
        self.work_max = self.work + BATCH_WORK_MAX;
        self.push(&self.plan.body)?;
        Some((&self.stack[self.plan.singletons.len()..], &self.cells))
    }

    #[inline]
    fn charge(&mut self, items: usize) -> Option<()> {
        self.work += items;
        (self.work <= self.work_max).then_some(())
    }

    /// Where the items of an expression are. Those of a variable are not copied.
    #[inline]
    fn operand(&mut self, expression: &Expression) -> Option<Range<usize>> {
        if let Expression::Variable(variable) = expression {
            return Some(self.variables[*variable].clone());
        }
        let start = self.stack.len();
        self.push(expression)?;
        Some(start..self.stack.len())
    }

    /// Removes operands from beneath a result. Most results are too short for a call of `memmove` to pay.
    #[inline]
    fn discard(&mut self, operands: Range<usize>) {
        if !operands.is_empty() {
            for at in operands.end..self.stack.len() {
                self.stack[at - operands.len()] = self.stack[at];
            }
            self.stack.truncate(self.stack.len() - operands.len());
        }
    }

    /// Replaces the items of `input` with what `each` appends for their indexes in the stack.
    #[inline]
    fn flat_map(&mut self, input: &Expression, mut each: impl FnMut(&mut Self, usize) -> Option<()>) -> Option<()> {
        let start = self.stack.len();
        let items = self.operand(input)?;
        let results = self.stack.len();
        self.charge(items.len())?;
        for at in items {
            each(self, at)?;
        }
        self.discard(start..results);
        Some(())
    }

    /// Computes something from the items of an expression, which do not stay on the stack.
    #[inline]
    fn reduce<T>(&mut self, input: &Expression, reduce: impl FnOnce(&[Cell]) -> Option<T>) -> Option<T> {
        let start = self.stack.len();
        let items = self.operand(input)?;
        let result = reduce(&self.stack[items]);
        self.stack.truncate(start);
        result
    }

    #[inline]
    fn optional(&mut self, input: &Expression) -> Option<Option<Cell>> {
        match input {
            Expression::String(input) => self.string(input).map(Some),
            Expression::Number(input) => self.number(input).map(|number| Some(Cell::Double(number.to_bits()))),
            Expression::Integer(number) => Some(Some(Cell::Integer(*number))),
            Expression::Arithmetic(op, left, right) => self.calculate(*op, left, right),
            _ => self.reduce(input, |items| (items.len() <= 1).then(|| items.first().copied())),
        }
    }

    #[inline]
    fn optional_value(&mut self, input: &Expression) -> Option<Option<Cell>> {
        self.optional(input)?.map_or(Some(None), |item| self.cells.atomized(item))
    }

    /// Appends the items of an expression. The most frequent ones need no call.
    #[inline]
    fn push(&mut self, expression: &Expression) -> Option<()> {
        match expression {
            Expression::End => self.stack.push(Cell::End),
            Expression::Integer(number) => self.stack.push(Cell::Integer(*number)),
            Expression::Step(input, step) => self.push_step(input, *step, true)?,
            Expression::Variable(variable) if self.variables[*variable].len() == 1 => {
                self.stack.push(self.stack[self.variables[*variable].start])
            }
            _ => self.push_compound(expression)?,
        }
        Some(())
    }

    fn push_compound(&mut self, expression: &Expression) -> Option<()> {
        let start = self.stack.len();
        let item = match expression {
            Expression::Unknown => return None,
            Expression::End | Expression::Integer(_) | Expression::Step(..) => return self.push(expression),
            Expression::Variable(_) => {
                return self.flat_map(expression, |this, at| this.push_item(Some(this.stack[at])));
            }
            Expression::Sequence(parts) => {
                self.charge(parts.len())?;
                return parts.iter().try_for_each(|part| self.push(part));
            }
            Expression::Text(input) => {
                self.flat_map(input, |this, at| this.push_item(this.text_node(this.stack[at])?))?;
                return self.order_from(start);
            }
            Expression::Ordered(input) => return self.push(input).and_then(|()| self.order_from(start)),
            Expression::Nth(input, index) => self.reduce(input, |items| Some(items.get(*index).copied()))?,
            Expression::Last(input) => self.reduce(input, |items| Some(items.last().copied()))?,
            Expression::Filter(input, variable, condition) => {
                return self.flat_map(input, |this, at| {
                    this.variables[*variable] = at..at + 1;
                    let is_kept = this.truth(condition)?;
                    this.push_item(is_kept.then_some(this.stack[at]))
                });
            }
            Expression::Map(input, variable, each) => {
                return self.flat_map(input, |this, at| {
                    this.variables[*variable] = at..at + 1;
                    this.push(each)
                });
            }
            Expression::Numbered { items, focus, is_reverse, each } => {
                return self.push_numbered(items, *focus, *is_reverse, each);
            }
            Expression::NoDeclaredIds => {
                let has_none = !self.cells.segment.paths.declaring_ids.contains(self.document as usize);
                return has_none.then_some(());
            }
            Expression::Let(value, variable, body) => {
                self.variables[*variable] = self.operand(value)?;
                let results = self.stack.len();
                return self.push(body).map(|()| self.discard(start..results));
            }
            Expression::If(condition, then, otherwise) => {
                let holds = self.truth(condition)?;
                return self.push(if holds { then } else { otherwise });
            }
            Expression::Boolean(_)
            | Expression::Compare { .. }
            | Expression::Search { used_for: SearchUse::Test, .. }
            | Expression::NotPositional(_) => Some(self.truth(expression)?.into()),
            Expression::Search { items, search, used_for: SearchUse::Relevance | SearchUse::Bm25, test } => {
                Some(Cell::Double(self.score(items, *search, *test)?.to_bits()))
            }
            Expression::Search { items, search, used_for: SearchUse::Statistics, test } => {
                return self.push_statistics(items, *search, *test);
            }
            Expression::Arithmetic(op, left, right) => self.calculate(*op, left, right)?,
            Expression::DocumentName(node) => match self.optional(node)? {
                Some(Cell::Node(_) | Cell::Text(_)) => {
                    Some(self.cells.cell(Atomic::string(self.searches.source.name(self.document)?))?)
                }
                _ => return None,
            },
            Expression::Checked(input, occurrence, test) => {
                self.push(input)?;
                let items = &self.stack[start..];
                let passes = |step| items.iter().all(|item| self.steps.accepts(step, *item));
                return (occurrence.accepts(items.len()) && test.is_none_or(passes)).then_some(());
            }
            Expression::Count(input) => Some(Cell::Integer(self.count(input)? as i64)),
            Expression::Data(input) => {
                return self.flat_map(input, |this, at| {
                    this.push_values(this.stack[at], |this, item| this.cells.atomized(item))
                });
            }
            Expression::Summands(input) => {
                return self.flat_map(input, |this, at| this.push_values(this.stack[at], Self::summand));
            }
            Expression::String(input) => Some(self.string(input)?),
            Expression::Number(input) => Some(Cell::Double(self.number(input)?.to_bits())),
            Expression::Name(input, part) => Some(self.optional(input).and_then(|node| self.cells.name(node, *part))?),
            Expression::Key(input) => self.key(input)?,
            Expression::Call(call, arguments) => return self.push_call(*call, arguments),
        };
        self.push_item(item)
    }

    #[inline(never)]
    fn push_numbered(&mut self, items: &Expression, focus: Focus, is_reverse: bool, each: &Expression) -> Option<()> {
        let start = self.stack.len();
        let items = self.operand(items)?;
        let size = items.len();
        self.charge(size)?;
        let numbers = self.stack.len();
        self.stack.extend([Cell::Integer(0), Cell::Integer(size as i64)]);
        self.variables[focus.position] = numbers..numbers + 1;
        self.variables[focus.size] = numbers + 1..numbers + 2;
        for (index, at) in items.enumerate() {
            self.stack[numbers] = Cell::Integer(if is_reverse { size - index } else { index + 1 } as i64);
            self.variables[focus.item] = at..at + 1;
            self.push(each)?;
        }
        self.discard(start..numbers + 2);
        Some(())
    }

    #[inline]
    fn push_item(&mut self, item: Option<Cell>) -> Option<()> {
        if let Some(item) = item {
            self.stack.push(item);
        }
        Some(())
    }

    /// Appends what `convert` makes of an item or, for a JSON array, of each of its items.
    #[inline]
    fn push_values(&mut self, item: Cell, convert: Conversion<'b, 's>) -> Option<()> {
        match self.is_json.then(|| self.cells.array(item)).flatten() {
            Some(array) => self.push_array(array, convert),
            None => self.push_item(convert(self, item)?),
        }
    }

    /// Recurses once for each level of nested arrays, and the depth of paths is limited.
    #[inline(never)]
    fn push_array(&mut self, array: Address, convert: Conversion<'b, 's>) -> Option<()> {
        let start = self.stack.len();
        let targets = self.steps.targets(ITEMS, array.path())?;
        let visited = targets.iter().map(|target| 1 + target.follow(array.index(), &mut self.stack)).sum();
        self.charge(visited)?;
        self.order_from(start)?;
        let items = start..self.stack.len();
        items.clone().try_for_each(|at| self.push_values(self.stack[at], convert))?;
        self.discard(items);
        Some(())
    }

    #[inline]
    fn order_from(&mut self, start: usize) -> Option<()> {
        if self.stack.len() > start + 1 { put_in_order(self.cells.segment, &mut self.stack, start) } else { Some(()) }
    }

    fn count(&mut self, input: &Expression) -> Option<usize> {
        // Any node or value has one string value, so its column need not be read.
        if let Expression::String(item) = input {
            return self.optional(item).filter(|item| !matches!(item, Some(Cell::Structure(_)))).map(|_| 1);
        }
        let start = self.stack.len();
        self.push_unordered(input)?;
        Some(self.stack.drain(start..).len())
    }

    fn push_unordered(&mut self, expression: &Expression) -> Option<()> {
        if let Expression::Step(input, step) = expression {
            self.push_step(input, *step, false)
        } else {
            self.push(expression)
        }
    }

    fn push_step(&mut self, input: &Expression, step: usize, is_ordered: bool) -> Option<()> {
        let start = self.stack.len();
        let mut contexts = 0;
        self.flat_map(input, |this, at| {
            let Cell::Node(node) = this.stack[at] else { return None };
            let targets = this.steps.targets(step, node.path())?;
            let visited = targets.iter().map(|target| 1 + target.follow(node.index(), &mut this.stack)).sum();
            contexts += 1;
            this.charge(visited)
        })?;
        // Several context nodes may lead to the same node.
        if is_ordered || contexts > 1 { self.order_from(start) } else { Some(()) }
    }

    #[inline(never)]
    fn push_call(&mut self, call: usize, arguments: &[Expression]) -> Option<()> {
        let start = self.stack.len();
        for argument in arguments {
            self.push(argument)?;
            self.stack.push(Cell::End);
        }
        let result = self.cells.call(call, &self.stack[start..])?;
        self.stack.truncate(start);
        self.stack.extend_from_slice(result);
        self.charge(self.stack.len() - start)
    }

    fn text_node(&self, parent: Cell) -> Option<Option<Cell>> {
        let Cell::Node(row) = parent else { return None };
        let (entry, _) = self.cells.entry(row).filter(|(_, kind)| *kind != ValueKind::Mixed)?;
        let has_child = !self.cells.segment.path(row.path()).is_attribute && !self.cells.text(entry)?.is_empty();
        Some(has_child.then_some(Cell::Text(row)))
    }

    fn summand(&self, item: Cell) -> Option<Option<Cell>> {
        match self.cells.atomized(item)? {
            Some(Cell::Untyped(entry)) => self
                .cells
                .number(entry)
                .filter(|number| !number.is_nan())
                .map(|number| Some(Cell::Double(number.to_bits()))),
            value => Some(value),
        }
    }

    fn string(&mut self, input: &Expression) -> Option<Cell> {
        match self.optional(input)? {
            Some(Cell::Node(row) | Cell::Text(row)) => Some(Cell::String(self.cells.entry(row)?.0)),
            Some(Cell::Untyped(entry) | Cell::JsonNumber(entry) | Cell::String(entry)) => Some(Cell::String(entry)),
            value => self.pooled_string(value),
        }
    }

    #[inline(never)]
    fn pooled_string(&mut self, value: Option<Cell>) -> Option<Cell> {
        let text = value.map_or_else(|| Some(Str::new()), |value| Some(self.cells.value(value)?.to_str()))?;
        self.cells.cell(Atomic::string(text))
    }

    fn number(&mut self, input: &Expression) -> Option<f64> {
        match self.optional_value(input)? {
            None => Some(f64::NAN),
            Some(Cell::Untyped(entry) | Cell::JsonNumber(entry) | Cell::String(entry)) => self.cells.number(entry),
            Some(value) => self
                .cells
                .value(value)?
                .cast_as(AtomicType::Double, &|_| None)
                .map_or(Some(f64::NAN), |cast| cast.to_double()),
        }
    }

    fn key(&mut self, input: &Expression) -> Option<Option<Cell>> {
        match self.optional_value(input)? {
            Some(Cell::Untyped(entry)) => Some(Some(Cell::String(entry))),
            value @ Some(Cell::Pooled(index)) if matches!(self.cells.pooled(index), Atomic::Untyped(_)) => {
                self.pooled_string(value).map(Some)
            }
            value => Some(value),
        }
    }

    /// The effective boolean value.
    fn truth(&mut self, expression: &Expression) -> Option<bool> {
        let (expression, may_be_number) = match expression {
            Expression::Boolean(value) => return Some(*value),
            Expression::If(condition, then, otherwise) => {
                let holds = self.truth(condition)?;
                return self.truth(if holds { then } else { otherwise });
            }
            Expression::Compare { values, op, other, test } => return self.compare(values, *op, *other, *test),
            Expression::Search { items, search, used_for: SearchUse::Test, test } => {
                return self.search(items, *search, *test);
            }
            Expression::NotPositional(predicate) => (&**predicate, false),
            expression => (expression, true),
        };
        let start = self.stack.len();
        let items = self.operand(expression)?;
        let decisive = match &self.stack[items] {
            [] => Cell::False,
            nodes @ [Cell::Node(_) | Cell::Text(_), ..] if self.is_json => {
                nodes.iter().try_fold(false, |any, node| Some(any || !self.cells.is_false(*node)?))?.into()
            }
            [Cell::Node(_) | Cell::Text(_), ..] => Cell::True,
            [only] => *only,
            _ => return None,
        };
        self.stack.truncate(start);
        match decisive {
            Cell::True => Some(true),
            Cell::False => Some(false),
            Cell::Integer(number) if may_be_number => Some(number != 0),
            value => {
                let is_number = |value: &Atomic| value.type_of().is_numeric() || value.as_json_number().is_some();
                self.cells
                    .value(value)
                    .filter(|value| may_be_number || !is_number(value))?
                    .effective_boolean_value()
                    .ok()
            }
        }
    }

    /// The score of a variable with one node, or none if that does not match. `None`: it is anything else, or no index knows.
    #[inline]
    fn indexed_score(&mut self, items: &Expression, search: usize) -> Option<Option<f64>> {
        let Expression::Variable(variable) = items else { return None };
        let [Cell::Node(node)] = self.stack[self.variables[*variable].clone()] else { return None };
        Some(self.searches.find(search, node)?.map(|(found, _)| found.score))
    }

    #[inline(never)]
    fn search(&mut self, items: &Expression, search: usize, test: usize) -> Option<bool> {
        if let Some(found) = self.indexed_score(items, search) {
            return Some(found.is_some());
        }
        let start = self.stack.len();
        self.push_unordered(items)?;
        // An invalid search fails even if there is nothing to search.
        let mut holds = self.stack.len() == start && self.cells.call(test, &[Cell::End])? == [Cell::True];
        for item in self.stack.drain(start..) {
            if let Cell::Node(node) = item
                && let Some(found) = self.searches.find(search, node)
            {
                holds |= found.is_some();
                continue;
            }
            let text = self.cells.searched_text(item)?;
            holds |= self.cells.call(test, &[text, Cell::End])? == [Cell::True];
        }
        Some(holds)
    }

    /// The score of the best item.
    #[inline(never)]
    fn score(&mut self, items: &Expression, search: usize, test: usize) -> Option<f64> {
        if let Some(found) = self.indexed_score(items, search) {
            return Some(found.unwrap_or(0.0));
        }
        let start = self.stack.len();
        self.push_unordered(items)?;
        if self.stack.len() == start {
            self.cells.call(test, &[Cell::End])?;
        }
        let mut best = 0.0_f64;
        for item in self.stack.drain(start..) {
            best = best.max(match if let Cell::Node(node) = item { self.searches.find(search, node) } else { None } {
                Some(found) => found.map_or(0.0, |(found, _)| found.score),
                None => match self.cells.call(test, &[self.cells.searched_text(item)?, Cell::End])? {
                    [Cell::Double(score)] => f64::from_bits(*score),
                    _ => return None,
                },
            });
        }
        Some(best)
    }

    #[inline(never)]
    fn push_statistics(&mut self, items: &Expression, search: usize, test: usize) -> Option<()> {
        self.flat_map(items, |this, at| {
            if let Cell::Node(node) = this.stack[at]
                && let Some(Some((found, phrases))) = this.searches.find(search, node)
            {
                push_text(&mut this.stack, found.length.into(), phrases.iter().map(|phrase| *phrase as usize));
                return Some(());
            }
            let text = this.cells.searched_text(this.stack[at])?;
            let &[Cell::Pooled(result)] = this.cells.call(test, &[text, Cell::End])? else { return None };
            let own = Statistics::parse(this.cells.pooled(result).as_text()?).filter(|own| own.texts == 1)?;
            push_text(
                &mut this.stack,
                own.words,
                (0..own.frequencies.len()).filter(|phrase| own.frequencies[*phrase] > 0),
            );
            Some(())
        })
    }

    #[inline(never)]
    fn calculate(&mut self, op: arithmetic::Op, left: &Expression, right: &Expression) -> Option<Option<Cell>> {
        let Some((left, right)) = self.optional_value(left)?.zip(self.optional_value(right)?) else {
            return Some(None);
        };
        matches!((left, right), (Cell::Double(_), _) | (_, Cell::Double(_))).then_some(())?;
        let number = |cell: Cell| match cell {
            Cell::Double(bits) => Some(f64::from_bits(bits)),
            Cell::Integer(number) => Some(number as f64),
            _ => None,
        };
        // Weights and scores need none of the engine's checks, and no operator for a double depends on the time zone.
        let result = match (op, number(left).zip(number(right))) {
            (arithmetic::Op::Add, Some((left, right))) => Cell::Double((left + right).to_bits()),
            (arithmetic::Op::Multiply, Some((left, right))) => Cell::Double((left * right).to_bits()),
            _ => {
                self.cells.cell(arithmetic::apply(op, &self.cells.value(left)?, &self.cells.value(right)?, 0).ok()?)?
            }
        };
        Some(Some(result))
    }

    #[cold]
    fn learn_comparand(&mut self, call: usize) {
        let only = self.cells.call(call, &[]).and_then(|items| <[Cell; 1]>::try_from(items).ok());
        let comparand = match only.and_then(|[item]| self.cells.value(item)) {
            Some(Atomic::String(text, _) | Atomic::Untyped(text)) => Comparand::Text(text),
            Some(number @ (Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_))) => {
                number.to_double().map_or(Comparand::Other, Comparand::Number)
            }
            _ => Comparand::Other,
        };
        self.comparands.resize(self.comparands.len().max(call + 1), None);
        self.comparands[call] = Some(comparand);
    }

    fn compare(&mut self, values: &Expression, op: compare::Op, other: usize, test: usize) -> Option<bool> {
        if !matches!(self.comparands.get(other), Some(Some(_))) {
            self.learn_comparand(other);
        }
        let start = self.stack.len();
        if self.is_json {
            self.flat_map(values, |this, at| this.push_values(this.stack[at], |_, item| Some(Some(item))))?;
        } else {
            self.push_unordered(values)?;
        }
        let comparand = self.comparands[other].as_ref()?;
        if matches!(comparand, Comparand::Other) {
            // It may fail even if there is nothing to compare it with.
            self.cells.call(test, &[Cell::End])?;
        }
        let mut holds = false;
        for item in self.stack.drain(start..) {
            let Some(value) = self.cells.atomized(item) else {
                let Comparand::Text(text) = comparand else { return None };
                holds |= compare_long(self.cells.summary(item)?, op, text)?;
                continue;
            };
            let Some(value) = value else { continue };
            // Rounding never reverses the order of two numbers, but it can make them equal.
            let strictly = |one: f64, other: &f64| one.partial_cmp(other).filter(|order| order.is_ne());
            let order = match (value, comparand) {
                (Cell::Untyped(entry) | Cell::String(entry), Comparand::Text(text)) => {
                    Some(self.cells.text(entry)?.cmp(text.as_str()))
                }
                (Cell::Untyped(entry) | Cell::JsonNumber(entry), Comparand::Number(number)) => {
                    strictly(self.cells.number(entry)?, number)
                }
                (Cell::Double(bits), Comparand::Number(number)) => strictly(f64::from_bits(bits), number),
                _ => None,
            };
            holds |= if order.is_some() {
                op.holds(order)
            } else {
                self.cells.call(test, &[value, Cell::End])? == [Cell::True]
            };
        }
        Some(holds)
    }
}
