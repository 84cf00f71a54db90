//! Sorts by `xsl:sort` and `xsl:merge-key` (XSLT 3.0 §13).

use super::Transformer;
use super::compatibility::number_of;
use crate::compile::plan::{self, Op};
use crate::context::Dialect;
use crate::eval::Env;
use crate::eval::sorting::sorted_order;
use crate::xslt::lexical::{self, recoded};
use crate::xslt::plan::{SortKey, Sorted, ValueTemplate};
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::{Atomic, Sequence, Str, size};

/// The attributes of a sort key, once they are evaluated.
#[derive(PartialEq)]
pub(super) struct Order {
    is_descending: bool,
    data_type: Option<Str>,
    pub(super) collation_uri: Option<Str>,
}

/// Collects the key values of a sequence, column by column.
pub(super) struct Sorter<'k> {
    pub(super) keys: &'k [SortKey],
    pub(super) orders: Vec<Order>,
    pub(super) columns: Vec<Vec<Option<Atomic>>>,
}

impl Transformer<'_> {
    pub(super) fn sorted(&mut self, sorted: &Sorted, env: &mut Env) -> Result<Sequence> {
        let items = self.items(&sorted.input, env);
        if sorted.keys.is_empty() { items } else { self.sort(&items?, &sorted.keys, env) }
    }

    #[inline(never)]
    fn sort(&mut self, items: &Sequence, keys: &[SortKey], env: &mut Env) -> Result<Sequence> {
        let mut sorter = self.sorter(keys, env)?;
        self.for_each(items, env, |this, env| this.add_sort_keys(&mut sorter, env))?;
        let columns = std::mem::take(&mut sorter.columns);
        Ok(self.order(&sorter, columns, "XTDE1030")?.into_iter().filter_map(|index| items.get(index)).collect())
    }

    /// Evaluates an attribute whose values are restricted. Error: XTDE0030.
    pub(super) fn option(
        &mut self,
        name: &str,
        template: &Option<ValueTemplate>,
        is_valid: fn(&str) -> bool,
        env: &mut Env,
    ) -> Result<Option<Str>> {
        match self.optional_string(template, env)? {
            Some(text) if !is_valid(text.trim_ascii()) => {
                Err(fail("XTDE0030", format!("{} is not a valid value for {name}", quoted(&text))))
            }
            text => Ok(text.map(|text| Str::from(text.trim_ascii())).filter(|text| !text.is_empty())),
        }
    }

    pub(super) fn sorter<'k>(&mut self, keys: &'k [SortKey], env: &mut Env) -> Result<Sorter<'k>> {
        let mut orders = Vec::new();
        for key in keys {
            self.option("stable", &key.stable, |text| lexical::boolean(text).is_some(), env)?;
            let order = self.option("order", &key.order, |text| matches!(text, "ascending" | "descending"), env)?;
            let lang = self.option("lang", &key.lang, |text| text.is_empty() || lexical::is_language(text), env)?;
            let case =
                self.option("case-order", &key.case_order, |text| matches!(text, "upper-first" | "lower-first"), env)?;
            let by_language = (lang.is_some() || case.is_some()).then(|| {
                let case =
                    case.map(|case| format!(";caseFirst={}", case.trim_end_matches("-first"))).unwrap_or_default();
                // XSLT demands a fallback for a language that is not supported.
                format!(
                    "{}?fallback=yes;lang={}{case}",
                    crate::functions::collation::UCA,
                    lang.as_deref().unwrap_or("en")
                )
                .into()
            });
            orders.push(Order {
                is_descending: order.is_some_and(|order| order == "descending"),
                data_type: self.option(
                    "data-type",
                    &key.data_type,
                    |text| matches!(text, "text" | "number") || text.contains(':'),
                    env,
                )?,
                collation_uri: self.optional_string(&key.collation, env)?.or(by_language),
            });
        }
        Ok(Sorter { keys, orders, columns: vec![Vec::new(); keys.len()] })
    }

    /// The typed value of a sequence, whose memory is held.
    pub(super) fn atomized(&self, value: &Sequence) -> Result<Vec<Atomic>> {
        self.evaluator.hold(size::places(value.len().max(1)))?;
        let values = value.atomize()?;
        self.evaluator.hold_written(values.iter().map(size::of_atomic).sum())?;
        Ok(values)
    }

    /// Adds the key values of the context item.
    pub(super) fn add_sort_keys(&mut self, sorter: &mut Sorter<'_>, env: &mut Env) -> Result<()> {
        for ((key, order), column) in sorter.keys.iter().zip(&sorter.orders).zip(&mut sorter.columns) {
            let value = self.temporary(&key.value, env)?;
            let values = self.atomized(&value)?;
            if values.len() > 1 && key.context.dialect != Dialect::Xslt1 {
                return Err(fail(
                    "XTTE1020",
                    format!("a sort key must have at most one value, but has {}", values.len()),
                ));
            }
            let value = values.into_iter().next();
            column.push(match order.data_type.as_deref() {
                Some("number") => value.as_ref().map(number_of).filter(|number| !number.is_nan()).map(Atomic::Double),
                Some("text") => Some(Atomic::string(value.map(|value| value.to_str()).unwrap_or_default())),
                _ => value,
            });
        }
        Ok(())
    }

    /// The positions in sorted order. Error: `code` if the values cannot be compared.
    pub(super) fn order(
        &self,
        sorter: &Sorter<'_>,
        columns: Vec<Vec<Option<Atomic>>>,
        code: &'static str,
    ) -> Result<Vec<usize>> {
        let direction = |(key, order): (&SortKey, &Order)| {
            let collation = lexical::collation(order.collation_uri.as_deref(), &key.context, "XTDE1035")?;
            Ok(plan::SortKey {
                key: Op::ContextItem.into(),
                descending: order.is_descending,
                empty_greatest: false,
                collation,
                collation_uri: None,
                is_list: false,
            })
        };
        let keys = sorter.keys.iter().zip(&sorter.orders).map(direction).collect::<Result<Vec<_>>>()?;
        sorted_order(columns, &keys, self.evaluator.dynamic.implicit_zone(), &|steps| self.evaluator.charge(steps))
            .map_err(|error| recoded(error, code))
    }
}
