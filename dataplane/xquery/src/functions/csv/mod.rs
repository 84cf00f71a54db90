//! The CSV functions of the F&O 4.0 draft.

mod read;

use super::args::Args;
use super::documents::text_at;
use super::signature::{Depends, FunctionEntry, fun};
use crate::context::FN_NAMESPACE;
use crate::eval::CallContext;
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::function::Signature;
use phoenixmldb_xdm::tree::ROW_BYTES;
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};
use phoenixmldb_xdm::{
    Array, Atomic, AtomicType, Callable, EventSink, Function, Item, Map, QName, Sequence, SinkError, Str, TreeBuilder,
};
use read::{Options, Parsed, index};
use std::any::Any;
use std::sync::Arc;

const PARAMS: &[&str] = &["xs:string?", "map(*)?"];

pub(super) const TABLE: &[FunctionEntry] = &[
    fun("csv-to-arrays", PARAMS, "array(*)*", csv_to_arrays).required(1),
    fun("parse-csv", PARAMS, "map(*)?", parse_csv).required(1).depends(Depends::Call),
    fun("csv-doc", PARAMS, "map(*)?", csv_doc).required(1).depends(Depends::Documents).depends(Depends::Call),
    fun("csv-to-xml", PARAMS, "document-node()?", csv_to_xml).required(1).depends(Depends::Call),
];

fn options(args: &Args, has_columns: bool) -> Result<Options> {
    let map = if args.get(1).first().is_some() { args.map(1)? } else { Arc::new(Map::new()) };
    Options::read(&map, has_columns)
}

/// Takes memory only while it parses; the evaluator takes it for the result.
fn parse(ctx: &CallContext<'_>, text: &str, options: &Options) -> Result<Parsed> {
    let held = ctx.evaluator.dynamic.budget.held_bytes();
    let parsed = options.parse(ctx, text)?;
    ctx.evaluator.dynamic.budget.shrink_to(held);
    Ok(parsed)
}

fn arrays(rows: Vec<Vec<Str>>) -> Sequence {
    let array = |row: Vec<Str>| Array::new(row.into_iter().map(Sequence::string).collect());
    rows.into_iter().map(|row| Item::Function(Function::from(array(row)))).collect()
}

fn csv_to_arrays(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    Ok(arrays(parse(ctx, &args.text_or_empty(0)?, &options(&args, false)?)?.rows))
}

/// The function `get` in the result of `parse-csv`. It shares its values with that result.
#[derive(Debug)]
struct Get {
    rows: Sequence,
    positions: Arc<Map>,
    held_bytes: u64,
}

impl Callable for Get {
    fn name(&self) -> Option<&QName> {
        None
    }

    fn arity(&self) -> usize {
        2
    }

    fn signature(&self) -> Signature {
        let one = |item| SequenceType::new(item, Occurrence::One);
        let params = vec![one(ItemType::Atomic(AtomicType::Integer)), one(ItemType::Item)];
        Signature { params, result: one(ItemType::Atomic(AtomicType::String)) }
    }

    fn call(&self, args: Vec<Sequence>, _: &mut dyn Any) -> Result<Sequence> {
        let wrong = || fail("XPTY0004", "get takes a positive row number, and a positive column number or a name");
        let single = |value: &Sequence| -> Result<Atomic> {
            let mut values = Vec::new();
            value.single().ok_or_else(wrong)?.atomize(&mut values)?;
            values.pop().filter(|_| values.is_empty()).ok_or_else(wrong)
        };
        let [row, column] = &args[..] else { return Err(wrong()) };
        let row = index(&single(row)?).ok_or_else(wrong)?;
        let mut column = single(column)?;
        if column.as_text().is_some() {
            let unknown = || fail("FOCV0004", format!("CSV: unknown column {}", quoted(&column.to_str())));
            let position = self.positions.get(&column).ok_or_else(unknown)?;
            column = single(position)?;
        }
        let column = index(&column).ok_or_else(wrong)?;
        let cell = match self.rows.get(row) {
            Some(Item::Function(Function::Array(cells))) => cells.member(column).cloned(),
            _ => None,
        };
        Ok(cell.unwrap_or_else(|| Sequence::string("")))
    }

    fn as_any(&self) -> &dyn Any {
        self
    }

    fn held_bytes(&self) -> u64 {
        self.held_bytes
    }
}

fn structure(Parsed { names, rows }: Parsed) -> Sequence {
    let mut positions = Map::new();
    for (at, name) in names.iter().enumerate().filter(|(_, name)| !name.is_empty()) {
        let key = Atomic::string(name.clone());
        if positions.get(&key).is_none() {
            positions.put(key, Sequence::from(Atomic::count(at + 1)));
        }
    }
    let positions = Arc::new(positions);
    let rows = arrays(rows);
    let mut map = Map::from_iter([
        (Atomic::string("columns"), names.into_iter().map(Item::string).collect::<Sequence>()),
        (Atomic::string("column-index"), Sequence::from(Function::Map(positions.clone()))),
        (Atomic::string("rows"), rows.clone()),
    ]);
    let get = Get { rows, positions, held_bytes: map.held_bytes() };
    map.put(Atomic::string("get"), Sequence::from(Function::Callable(Arc::new(get))));
    Sequence::from(Function::from(map))
}

fn parse_csv(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let options = options(&args, true)?;
    let Some(text) = args.text(0)? else { return Ok(Sequence::Empty) };
    parse(ctx, &text, &options).map(structure)
}

fn csv_doc(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let options = options(&args, true)?;
    let Some(href) = args.text(0)? else { return Ok(Sequence::Empty) };
    let text = text_at(ctx, &href, None)?;
    parse(ctx, &text, &options).map(structure)
}

fn sink_error(error: SinkError) -> Box<Error> {
    fail("FOCV0001", error.to_string())
}

fn build(builder: &mut TreeBuilder, Parsed { names, rows }: &Parsed) -> std::result::Result<(), SinkError> {
    let [csv, columns, column, all_rows, row, field] =
        ["csv", "columns", "column", "rows", "row", "field"].map(|local| QName::new("", FN_NAMESPACE, local));
    let column_attribute = QName::local("column");
    builder.start_document()?;
    builder.start_element(&csv)?;
    builder.namespace("", FN_NAMESPACE)?;
    if !names.is_empty() {
        builder.start_element(&columns)?;
        for name in names {
            builder.start_element(&column)?;
            builder.text(name)?;
            builder.end_element()?;
        }
        builder.end_element()?;
    }
    builder.start_element(&all_rows)?;
    for cells in rows {
        builder.start_element(&row)?;
        for (at, cell) in cells.iter().enumerate() {
            builder.start_element(&field)?;
            if let Some(name) = names.get(at).filter(|name| !name.is_empty()) {
                builder.attribute(&column_attribute, name, false)?;
            }
            builder.text(cell)?;
            builder.end_element()?;
        }
        builder.end_element()?;
    }
    builder.end_element()?;
    builder.end_element()?;
    builder.end_document()
}

fn csv_to_xml(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let options = options(&args, true)?;
    let Some(text) = args.text(0)? else { return Ok(Sequence::Empty) };
    let parsed = parse(ctx, &text, &options)?;
    // Every field repeats the name of its column, so the tree can be far larger than the text.
    let fields = parsed.rows.iter().flat_map(|cells| cells.iter().enumerate());
    let bytes = fields.map(|(at, cell)| 3 * ROW_BYTES + cell.len() + parsed.names.get(at).map_or(0, |name| name.len()));
    ctx.fits(bytes.sum())?;
    let mut builder = TreeBuilder::new(None);
    build(&mut builder, &parsed).map_err(sink_error)?;
    ctx.new_tree(builder)
}
