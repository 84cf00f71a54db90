//! A hash table from join keys to documents.
//!
//! It only narrows the candidates, and the query compares the keys again. So a value is filed under every form in which
//! it could be equal to another one, and a value of any other type matches everything.

use hashbrown::HashMap;
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::{Atomic, Str};

#[derive(PartialEq, Eq, Hash)]
enum Form {
    Text(Str),
    /// The bits of a double.
    Number(u64),
}

/// `None`: equality with this value cannot be decided by hashing.
fn forms(value: &Atomic) -> Option<impl Iterator<Item = Form>> {
    let (text, number) = match value {
        Atomic::Untyped(text) | Atomic::JsonNumber(text) => (Some(text.clone()), parse_double(text)),
        Atomic::String(text, _) | Atomic::AnyUri(text) => (Some(text.clone()), None),
        Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_) => (None, Some(value.to_double()?)),
        _ => return None,
    };
    // Adding zero turns negative zero into zero.
    let number = number.map(|number| Form::Number((number + 0.0).to_bits()));
    Some(text.map(Form::Text).into_iter().chain(number))
}

/// Documents are identified by their positions.
#[derive(Default)]
pub(super) struct KeyTable {
    by_form: HashMap<Form, Vec<usize>>,
    /// Documents that are candidates for every probe.
    always: Vec<usize>,
}

impl KeyTable {
    /// Adds a document. `None`: computing its keys raised an error, which the query has to raise too.
    pub(super) fn add(&mut self, document: usize, keys: Option<&[Atomic]>) {
        let Some(keys) = keys else { return self.always.push(document) };
        for key in keys {
            match forms(key) {
                Some(forms) => forms.for_each(|form| self.by_form.entry(form).or_default().push(document)),
                None => self.always.push(document),
            }
        }
    }

    /// The candidates for these probes in ascending order. `None`: all documents.
    pub(super) fn find(&self, probes: &[Atomic]) -> Option<Vec<usize>> {
        let mut found = self.always.clone();
        for probe in probes {
            found.extend(forms(probe)?.filter_map(|form| self.by_form.get(&form)).flatten());
        }
        found.sort_unstable();
        found.dedup();
        Some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_finds_every_key_that_could_be_equal() {
        let untyped = |text: &str| Atomic::Untyped(text.into());
        let mut table = KeyTable::default();
        let keys = [untyped("07"), Atomic::string("7"), Atomic::integer(7), untyped("-0"), Atomic::Boolean(true)];
        keys.into_iter().enumerate().for_each(|(document, key)| table.add(document, Some(&[key])));
        table.add(5, None);
        assert_eq!(table.find(&[Atomic::string("7")]), Some(vec![1, 4, 5]));
        assert_eq!(table.find(&[Atomic::Double(7.0)]), Some(vec![0, 2, 4, 5]));
        assert_eq!(table.find(&[untyped("7"), Atomic::integer(0)]), Some(vec![0, 1, 2, 3, 4, 5]));
        assert_eq!(table.find(&[Atomic::Float(7.0)]), None);
    }
}
