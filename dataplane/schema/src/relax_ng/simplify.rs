//! Expands the references of a schema into patterns (section 4.19).

use super::grammar::Grammar;
use super::names::NameClass;
use super::restrictions::{self, too_complex};
use super::syntax::{Definition, Expression, Operator, Syntax};
use super::table::{EMPTY, Id, NOT_ALLOWED, Pattern, TEXT, Table};
use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::GRAMMAR_DEPTH_MAX;
use hashbrown::HashMap;

impl Grammar {
    pub(super) fn new(syntax: Syntax) -> Result<Self, SchemaError> {
        let Syntax { start: root, definitions, names, datatypes, .. } = syntax;
        let mut expander = Expander {
            table: Table::new(),
            definitions: &definitions,
            expanded: HashMap::new(),
            waiting: Vec::new(),
            origins: Vec::new(),
        };
        let start = expander.expand(&root, 0)?;
        let mut contents = vec![NOT_ALLOWED; names.len()];
        while let Some((names, element)) = expander.waiting.pop() {
            contents[names as usize] = expander.combine(Operator::Group, &element.operands, &element.at, 0)?;
        }
        let Expander { mut table, origins, .. } = expander;
        let table_bytes = std::mem::take(&mut table.bytes);
        table.steps = 0;
        let vocabulary = names.iter().flat_map(NameClass::representatives).cloned().zip(0..).collect();
        let grammar = Self { table, table_bytes, start, names, contents, datatypes, vocabulary };
        restrictions::check(&grammar, &origins).map(|()| grammar)
    }
}

struct Expander<'s> {
    table: Table,
    definitions: &'s [Definition],
    /// By definition; `None` while it is being expanded.
    expanded: HashMap<usize, Option<Id>>,
    /// The elements whose content has not been expanded yet.
    waiting: Vec<(u32, &'s Expression)>,
    /// Where each pattern of the table first occurs.
    origins: Vec<&'s Element>,
}

impl<'s> Expander<'s> {
    fn expand(&mut self, expression: &'s Expression, depth: usize) -> Result<Id, SchemaError> {
        let Expression { at, operator, operands } = expression;
        if depth > GRAMMAR_DEPTH_MAX {
            return Err(at.error(
                SchemaError::LIMIT,
                format!("patterns and references are nested more than {GRAMMAR_DEPTH_MAX} levels deep"),
            ));
        }
        match *operator {
            Operator::Element(names) => {
                self.waiting.push((names, expression));
                self.combine(*operator, &[], at, depth)
            }
            Operator::Reference(number) => {
                let definition = &self.definitions[number];
                if let Some(known) = self.expanded.get(&number) {
                    return known.ok_or_else(|| {
                        at.invalid(format!(
                            "{} is circular; it may refer to itself only within an element",
                            definition.title()
                        ))
                    });
                }
                self.expanded.insert(number, None);
                let id = self.combine(
                    definition.combine.unwrap_or(Operator::Group),
                    &definition.parts,
                    &definition.parts[0].at,
                    depth,
                )?;
                self.expanded.insert(number, Some(id));
                Ok(id)
            }
            _ => self.combine(*operator, operands, at, depth),
        }
    }

    fn combine(
        &mut self,
        operator: Operator,
        operands: &'s [Expression],
        at: &'s Element,
        depth: usize,
    ) -> Result<Id, SchemaError> {
        let operands = operands.iter().map(|operand| self.expand(operand, depth + 1)).collect::<Result<Vec<_>, _>>()?;
        let table = &mut self.table;
        let inner = match operator {
            Operator::Choice | Operator::Data(_) => table.choice(&operands),
            Operator::Interleave => balanced(table, &operands, Pattern::Interleave),
            _ => balanced(table, &operands, Pattern::Group),
        };
        let mut id = match operator {
            Operator::NotAllowed => NOT_ALLOWED,
            Operator::Text => TEXT,
            Operator::ZeroOrMore | Operator::OneOrMore => table.add(Pattern::OneOrMore(inner)),
            Operator::List => table.add(Pattern::List(inner)),
            Operator::Mixed => table.add(Pattern::Interleave(inner, TEXT)),
            Operator::Element(names) => table.add(Pattern::Element { names }),
            Operator::Attribute(names) => table.add(Pattern::Attribute { names, value: inner }),
            Operator::Data(datatype) => table.add(Pattern::Data { datatype, except: inner }),
            _ => inner,
        };
        if matches!(operator, Operator::Optional | Operator::ZeroOrMore) {
            id = table.choice(&[id, EMPTY]);
        }
        self.origins.resize(table.len(), at);
        if table.is_exhausted() { Err(too_complex(at)) } else { Ok(id) }
    }
}

/// A derivative then rebuilds only a logarithmic number of patterns.
fn balanced(table: &mut Table, operands: &[Id], join: fn(Id, Id) -> Pattern) -> Id {
    if operands.len() < 2 {
        return operands.first().copied().unwrap_or(EMPTY);
    }
    let (first, second) = operands.split_at(operands.len() / 2);
    let joined = join(balanced(table, first, join), balanced(table, second, join));
    table.add(joined)
}
