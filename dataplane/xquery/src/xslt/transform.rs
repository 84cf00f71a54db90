//! `fn:transform` (F&O 3.1 §14.8.3).

use super::cache::Given;
use super::functions::system_property_value;
use super::invocation::{CompileOptions, Delivery, Entry, InitialMode, Invocation, ResultDocument, Source};
use super::lexical::{self, XSLT_NAMESPACE};
use super::message_log::MessageLog;
use super::run;
use crate::context::{DATABASE_NAMESPACE, DynamicContext};
use crate::eval::{CallContext, convert};
use crate::functions::documents::absolute;
use crate::functions::parsing::as_utf8;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::serialize::{Method, Parameters};
use phoenixmldb_xdm::types::{ItemType, KindTest, Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Function, Item, Map, Node, ParseOptions, QName, Sequence, Str, parse_xml};
use std::sync::Arc;

/// Names a vendor option, and the entry that it adds to the result.
fn vendor_key(local: &str) -> Atomic {
    Atomic::from(QName::new("dbxml", DATABASE_NAMESPACE, local))
}

struct Request(Arc<Map>);

impl Request {
    fn get(&self, option: &str) -> Option<&Sequence> {
        self.0.get(&Atomic::string(option))
    }

    fn item(&self, option: &str, wanted: ItemType) -> Result<Option<Item>> {
        let value =
            convert(self.get(option).cloned().unwrap_or_default(), &SequenceType::new(wanted, Occurrence::Optional));
        Ok(value
            .map_err(|error| fail("XPTY0004", format!("option {option} of fn:transform: {}", error.message)))?
            .first())
    }

    fn atomic(&self, option: &str, wanted: AtomicType) -> Result<Option<Atomic>> {
        Ok(self.item(option, ItemType::Atomic(wanted))?.and_then(|item| item.as_atomic().cloned()))
    }

    fn text(&self, option: &str) -> Result<Option<Str>> {
        Ok(self.atomic(option, AtomicType::String)?.map(|value| value.to_str()))
    }

    fn flag(&self, option: &str) -> Result<Option<bool>> {
        Ok(self.atomic(option, AtomicType::Boolean)?.map(|value| value.as_boolean() == Some(true)))
    }

    fn name(&self, option: &str) -> Result<Option<QName>> {
        let Some(Atomic::QName(name)) = self.atomic(option, AtomicType::QName)? else { return Ok(None) };
        Ok(Some(QName::clone(&name)))
    }

    fn node(&self, option: &str) -> Result<Option<Node>> {
        Ok(self.item(option, ItemType::Kind(KindTest::Node))?.and_then(|item| item.as_node().cloned()))
    }

    fn map(&self, option: &str) -> Result<Option<Arc<Map>>> {
        let Some(Item::Function(Function::Map(map))) = self.item(option, ItemType::AnyMap)? else { return Ok(None) };
        Ok(Some(map))
    }

    fn params<T: FromIterator<(QName, Sequence)>>(&self, option: &str) -> Result<T> {
        let entry = |(key, value): (&Atomic, &Sequence)| match key {
            Atomic::QName(name) => Ok((QName::clone(name), value.clone())),
            other => Err(fail(
                "FOXT0002",
                format!("the keys of {option} must be names: write QName('', {})", quoted(&other.to_str())),
            )),
        };
        self.map(option)?.iter().flat_map(|map| map.iter()).map(entry).collect()
    }

    fn vendor_flag(&self, local: &str) -> Result<bool> {
        let value = self.map("vendor-options")?.and_then(|options| options.get(&vendor_key(local)).cloned());
        value.unwrap_or_default().effective_boolean_value()
    }

    fn at_most_one(&self, options: &[&str]) -> Result<()> {
        if options.iter().filter(|option| self.get(option).is_some()).count() > 1 {
            return Err(fail("FOXT0002", format!("fn:transform accepts only one of {}", options.join(", "))));
        }
        Ok(())
    }

    fn check(&self) -> Result<()> {
        self.at_most_one(&["stylesheet-location", "stylesheet-node", "stylesheet-text"])?;
        self.at_most_one(&["initial-mode", "initial-template", "initial-function"])?;
        self.at_most_one(&["source-node", "initial-match-selection"])?;
        if ["package-name", "package-location", "package-node", "package-text"]
            .iter()
            .any(|option| self.get(option).is_some())
        {
            return Err(fail("FOXT0002", "XSLT packages are not supported; use stylesheet-location"));
        }
        if self.atomic("xslt-version", AtomicType::Decimal)?.and_then(|version| version.to_double()) > Some(3.0) {
            return Err(fail("FOXT0001", "XSLT versions above 3.0 are not supported"));
        }
        for (name, value) in self.params::<Vec<_>>("requested-properties")? {
            let wanted = value.first().map(|item| item.string_value()).transpose()?.unwrap_or_default();
            let actual = system_property_value(&name);
            if name.uri == XSLT_NAMESPACE
                && name.local != "version"
                && lexical::boolean(actual).ok_or(actual) != lexical::boolean(&wanted).ok_or(&wanted)
            {
                return Err(fail(
                    "FOXT0001",
                    format!("the XSLT processor has xsl:{} = {}", name.local, quoted(actual)),
                ));
            }
        }
        Ok(())
    }

    fn entry(&self) -> Result<Entry> {
        if let Some(name) = self.name("initial-function")? {
            let Some(Item::Function(Function::Array(args))) = self.item("function-params", ItemType::AnyArray)? else {
                return Err(fail("FOXT0002", "initial-function requires the option function-params"));
            };
            return Ok(Entry::Function { name, args: args.iter().cloned().collect() });
        }
        let selection = self.get("initial-match-selection").or(self.get("source-node")).cloned();
        let template = self.name("initial-template")?;
        let mode = match self.name("initial-mode")? {
            None if template.is_some() || selection.is_none() => return Ok(Entry::Template(template)),
            Some(name) if name.uri != XSLT_NAMESPACE => InitialMode::Named(name),
            Some(name) if name.local == "unnamed" => InitialMode::Unnamed,
            Some(_) | None => InitialMode::Default,
        };
        Ok(Entry::Apply { selection, mode })
    }

    fn invocation(&self, base_uri: Option<&str>) -> Result<Invocation> {
        Ok(Invocation {
            entry: self.entry()?,
            params: self.params("template-params")?,
            tunnel_params: self.params("tunnel-params")?,
            base_output_uri: self.text("base-output-uri")?.map(|uri| lexical::absolute(&uri, base_uri)),
            delivery: match self.text("delivery-format")?.as_deref() {
                None | Some("document") => Delivery::Document,
                Some("serialized") => Delivery::Serialized,
                Some("raw") => Delivery::Raw,
                Some(other) => {
                    return Err(fail(
                        "FOXT0002",
                        format!("delivery-format must be document, serialized or raw, not {}", quoted(other)),
                    ));
                }
            },
            checks_assertions: self.flag("enable-assertions")? == Some(true),
            keeps_messages: self.flag("enable-messages")? == Some(false),
        })
    }
}

fn parse(text: &str) -> Result<Node> {
    let tree = parse_xml(as_utf8(text).as_bytes(), &ParseOptions::default());
    Ok(Node::root_of(&tree.map_err(|error| fail("FOXT0002", format!("stylesheet-text is not well-formed: {error}")))?))
}

pub(crate) fn transform(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let Some(Item::Function(Function::Map(options))) = args[0].first() else { unreachable!("the argument is a map") };
    let request = Request(options);
    request.check()?;
    if ctx.static_context.dialect == crate::context::Dialect::XsltStatic {
        return Err(fail("FOXT0004", "fn:transform is not available in static expressions; call it from a variable"));
    }
    let base_uri = ctx.static_context.base_uri.clone();
    let given_base = request.text("stylesheet-base-uri")?.map(|uri| lexical::absolute(&uri, base_uri.as_deref()));
    let (given, stylesheet_base) = if let Some(location) = request.text("stylesheet-location")? {
        (Given::Source(Source::Location(absolute(ctx, &location, "FOXT0002")?.into())), given_base)
    } else if let Some(node) = request.node("stylesheet-node")? {
        (Given::Source(Source::Node(node)), given_base)
    } else if let Some(text) = request.text("stylesheet-text")? {
        ctx.fits(crate::functions::parsing::tree_bytes(&text))?;
        (Given::Text { text, parse: &parse }, given_base.or_else(|| base_uri.clone()))
    } else {
        return Err(fail(
            "FOXT0002",
            "fn:transform needs one of stylesheet-location, stylesheet-node and stylesheet-text",
        ));
    };
    let invocation = request.invocation(base_uri.as_deref())?;
    let options = CompileOptions {
        static_params: request.params("static-params")?,
        collations: ctx.static_context.collations.clone(),
        base_uri: stylesheet_base,
        is_schematron: false,
    };
    let source_root = request.node("source-node")?.map(|node| Item::Node(node.at(0)));
    let dynamic = DynamicContext {
        context_item: request.item("global-context-item", ItemType::Item)?.or(source_root),
        variables: request.params("stylesheet-params")?,
        current: ctx.evaluator.dynamic.current,
        resolver: ctx.evaluator.dynamic.resolver.clone(),
        budget: ctx.evaluator.dynamic.budget.clone(),
    };
    let program = ctx.evaluator.stylesheets.get(&given, &options, &dynamic)?;
    let confined = program.stylesheet.as_ref().and_then(|declared| dynamic.for_modules(&declared.loaded));
    let dynamic = confined.unwrap_or(dynamic);
    let overrides = request.map("serialization-params")?;
    let own_log = request.vendor_flag("messages")?.then(MessageLog::default);
    let log = own_log.clone().or_else(|| ctx.evaluator.xslt.as_ref()?.log.clone());
    let home = ctx.evaluator.add_program(dynamic, program)?;
    let mut outcome = ctx.evaluator.at_home(home, |evaluator| {
        evaluator.xslt.get_or_insert_default().log = log;
        run::transform(evaluator, &invocation, overrides)
    });
    if let (Err(error), Some(log)) = (&mut outcome, &own_log) {
        log.append_to(error);
    }
    let results = outcome.map(|transformed| {
        let has_principal = transformed.secondary.is_empty() || !transformed.principal.is_empty();
        has_principal.then_some(transformed.principal).into_iter().chain(transformed.secondary).collect::<Vec<_>>()
    });
    // A function item needs its program for as long as the query runs.
    let has_functions = |value: &Sequence| {
        !matches!(value, Sequence::Range(..)) && value.iter().any(|item| matches!(item, Item::Function(_)))
    };
    let is_needed = match &results {
        Ok(results) => {
            invocation.delivery != Delivery::Serialized && results.iter().any(|result| has_functions(&result.value))
        }
        Err(error) => error.value.as_ref().is_some_and(has_functions),
    };
    if !is_needed {
        ctx.evaluator.remove_program(home);
    }
    deliver(ctx, &request, results?, invocation.delivery, own_log)
}

fn deliver(
    ctx: &mut CallContext<'_>,
    request: &Request,
    results: Vec<ResultDocument>,
    delivery: Delivery,
    log: Option<MessageLog>,
) -> Result<Sequence> {
    let post_process = request.item("post-process", ItemType::AnyFunction)?;
    let mut details = request.vendor_flag("details")?.then(Map::new);
    let mut delivered = Map::new();
    for result in results {
        let key = Atomic::string(result.uri.as_deref().unwrap_or("output"));
        if let Some(details) = &mut details {
            details.put(key.clone(), describe(&result.parameters));
        }
        let mut value = match delivery {
            Delivery::Serialized => {
                let text = result.serialize(&ctx.evaluator.dynamic.budget)?;
                ctx.hold(text.len())?;
                Sequence::string(text)
            }
            Delivery::Document | Delivery::Raw => result.value,
        };
        if let Some(Item::Function(function)) = &post_process {
            value = ctx.call(function, vec![key.clone().into(), value])?;
        }
        if delivered.get(&key).is_some() {
            return Err(fail(
                "XTDE1490",
                "a secondary result is named output, like the principal one; set base-output-uri",
            ));
        }
        delivered.put(key, value);
    }
    if let Some(details) = details {
        delivered.put(vendor_key("details"), Function::from(details).into());
    }
    if let Some(log) = log {
        let texts = log.take();
        ctx.hold(texts.iter().map(String::len).sum())?;
        delivered.put(vendor_key("messages"), texts.into_iter().map(Item::string).collect());
    }
    Ok(Function::from(delivered).into())
}

fn describe(parameters: &Parameters) -> Sequence {
    let media_type = parameters.media_type.as_deref().unwrap_or(match parameters.method {
        Method::Xml => "application/xml",
        Method::Html | Method::Xhtml => "text/html",
        Method::Text | Method::Adaptive => "text/plain",
        Method::Json => "application/json",
        Method::Csv => "text/csv",
    });
    let entries = [
        ("method", parameters.method.name()),
        ("media-type", media_type),
        ("encoding", &parameters.encoding),
        ("byte-order-mark", if parameters.byte_order_mark { "yes" } else { "no" }),
    ];
    Function::from(
        entries.into_iter().map(|(key, value)| (Atomic::string(key), Sequence::string(value))).collect::<Map>(),
    )
    .into()
}
