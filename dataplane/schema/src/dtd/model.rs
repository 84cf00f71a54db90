//! Content models as nondeterministic automata, whose size is linear in their text.

use crate::limits::{CONTENT_MODEL_STATES_MAX, SCHEMA_DEPTH_MAX};

/// Gives an element name its number.
type Numbering<'a> = &'a mut dyn FnMut(&str) -> u32;

pub(super) enum Content {
    Empty,
    Any,
    /// Text, and the elements with these numbers, which are sorted.
    Mixed(Box<[u32]>),
    Elements(Automaton),
}

enum Term {
    /// One of these elements. Long choices of names are the bulk of a large DTD, and take a single state this way.
    Names(Vec<u32>),
    Sequence(Vec<Particle>),
    Choice(Vec<Particle>),
}

struct Particle {
    term: Term,
    is_optional: bool,
    repeats: bool,
}

/// Reads a model whose syntax has been checked.
struct Reader<'a, 'n> {
    rest: &'a str,
    numbering: Numbering<'n>,
}

impl Reader<'_, '_> {
    fn eat(&mut self, sign: char) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest.strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    fn particle(&mut self, depth: usize) -> Result<Particle, String> {
        let term = if self.eat('(') { self.group(depth + 1)? } else { self.name() };
        let is_any_number = self.eat('*');
        Ok(Particle { term, is_optional: is_any_number || self.eat('?'), repeats: is_any_number || self.eat('+') })
    }

    fn name(&mut self) -> Term {
        let end = self.rest.find(|c: char| c.is_ascii_whitespace() || "|,)?*+".contains(c));
        let (name, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        Term::Names(vec![(self.numbering)(name)])
    }

    fn group(&mut self, depth: usize) -> Result<Term, String> {
        if depth > SCHEMA_DEPTH_MAX {
            return Err(format!("is nested more than {SCHEMA_DEPTH_MAX} levels deep"));
        }
        let mut parts = vec![self.particle(depth)?];
        let mut is_sequence = false;
        while !self.eat(')') && !self.rest.is_empty() {
            is_sequence = !self.eat('|') && self.eat(',');
            parts.push(self.particle(depth)?);
        }
        if is_sequence {
            return Ok(Term::Sequence(parts));
        }
        let mut names = Vec::new();
        parts.retain_mut(|part| match part {
            Particle { term: Term::Names(own), is_optional: false, repeats: false } => {
                names.append(own);
                false
            }
            _ => true,
        });
        if parts.is_empty() {
            return Ok(Term::Names(names));
        }
        parts.extend((!names.is_empty()).then_some(Particle {
            term: Term::Names(names),
            is_optional: false,
            repeats: false,
        }));
        Ok(Term::Choice(parts))
    }
}

fn sorted(mut names: Vec<u32>) -> Box<[u32]> {
    names.sort_unstable();
    names.dedup();
    names.into()
}

impl Content {
    /// Error: which limit the model exceeds, as the end of a sentence about it.
    pub(super) fn parse(model: &str, numbering: Numbering<'_>) -> Result<Self, String> {
        let inside = model.trim_start_matches('(').trim_ascii_start();
        Ok(match (model, inside.strip_prefix("#PCDATA")) {
            ("EMPTY", _) => Self::Empty,
            ("ANY", _) => Self::Any,
            (_, Some(names)) => {
                let names = names.split(['|', ')', '*']).map(str::trim_ascii).filter(|name| !name.is_empty());
                Self::Mixed(sorted(names.map(numbering).collect()))
            }
            (_, None) => Self::Elements(Automaton::new(Reader { rest: model, numbering }.particle(0)?)?),
        })
    }
}

pub(super) type StateId = u16;

const END: StateId = 0;

enum State {
    /// Reads one of the elements.
    Read { names: Box<[u32]>, next: StateId },
    /// Continues with all of these states. Without any, it is the end.
    Fork(Vec<StateId>),
}

pub(super) struct Automaton {
    states: Vec<State>,
    /// The states before the first child.
    pub(super) initial: Vec<StateId>,
}

impl Automaton {
    fn new(particle: Particle) -> Result<Self, String> {
        let mut automaton = Self { states: vec![State::Fork(Vec::new())], initial: Vec::new() };
        let start = automaton.add_particle(particle, END)?;
        automaton.initial = automaton.closure(vec![start]);
        Ok(automaton)
    }

    fn add(&mut self, state: State) -> Result<StateId, String> {
        let id = StateId::try_from(self.states.len()).ok().filter(|id| *id < CONTENT_MODEL_STATES_MAX);
        self.states.push(state);
        id.ok_or_else(|| format!("has more than {CONTENT_MODEL_STATES_MAX} parts; simplify it"))
    }

    /// Returns the state in which the particle begins. After it, the automaton is in `next`.
    fn add_particle(&mut self, particle: Particle, next: StateId) -> Result<StateId, String> {
        let Particle { term, is_optional, repeats } = particle;
        let after = if repeats { self.add(State::Fork(Vec::new()))? } else { next };
        let start = match term {
            Term::Names(names) => self.add(State::Read { names: sorted(names), next: after })?,
            Term::Sequence(parts) => parts.into_iter().try_rfold(after, |next, part| self.add_particle(part, next))?,
            Term::Choice(parts) => {
                let starts = parts.into_iter().map(|part| self.add_particle(part, after)).collect::<Result<_, _>>()?;
                self.add(State::Fork(starts))?
            }
        };
        if repeats {
            self.states[usize::from(after)] = State::Fork(vec![start, next]);
        }
        match (is_optional, repeats) {
            (true, true) => Ok(after),
            (true, false) => self.add(State::Fork(vec![start, next])),
            (false, _) => Ok(start),
        }
    }

    /// The states that read or end, among those that can be reached without reading.
    fn closure(&self, mut waiting: Vec<StateId>) -> Vec<StateId> {
        let mut is_seen = vec![false; self.states.len()];
        let mut reached = Vec::new();
        while let Some(id) = waiting.pop() {
            match &self.states[usize::from(id)] {
                _ if std::mem::replace(&mut is_seen[usize::from(id)], true) => {}
                State::Fork(branches) if id != END => waiting.extend(branches),
                _ => reached.push(id),
            }
        }
        reached
    }

    /// The states after a child. There are none if it is not allowed.
    pub(super) fn after(&self, states: &[StateId], child: u32) -> Vec<StateId> {
        let next = states.iter().filter_map(|id| match &self.states[usize::from(*id)] {
            State::Read { names, next } => names.binary_search(&child).ok().map(|_| *next),
            State::Fork(_) => None,
        });
        self.closure(next.collect())
    }

    pub(super) fn may_end(states: &[StateId]) -> bool {
        states.contains(&END)
    }

    /// The children that may come next.
    pub(super) fn expected(&self, states: &[StateId]) -> impl Iterator<Item = u32> {
        let names = states.iter().filter_map(|id| match &self.states[usize::from(*id)] {
            State::Read { names, .. } => Some(names),
            State::Fork(_) => None,
        });
        names.flatten().copied()
    }

    /// The most work that one child causes.
    pub(super) fn steps(&self) -> u64 {
        self.states.len() as u64
    }
}
