//! Evaluates a syntax tree to the paths that its nodes can have, and notes how the query uses them.

use crate::hints::finding::{Finding, Kind};
use crate::hints::outline::{DOCUMENT, Nodes};
use crate::hints::state::{Outlines, Report, Subject, Use, Value, Walk};
use crate::limits::{HINT_DEPTH_MAX, HINT_STEPS_MAX, HINTED_EXPRESSION_BYTES_MAX};
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::names::XML_NAMESPACE;
use phoenixmldb_xquery::syntax::ast::{
    ArrowTarget, AttributePart, Axis, BinaryOp, Clause, ContentPart, DeclarationKind, DirectElement, Expr, ExprKind,
    Module, Name, PathExpr, Qualifier, Span,
};
use phoenixmldb_xquery::syntax::parse_module;

/// With no outlines, this finds only the sources and what the text alone shows.
pub(super) fn examine(subject: &Subject, outlines: &Outlines) -> Report {
    let Ok(module) = parse_module(&subject.text, None) else { return Report::default() };
    let mut walk = Walk {
        subject,
        outlines,
        namespaces: [("xml".into(), XML_NAMESPACE.into())].into_iter().chain(subject.namespaces.clone()).collect(),
        variables: Vec::new(),
        has_collation: subject.has_collation,
        is_optional: false,
        depth: 0,
        steps: 0,
        report: Report::default(),
    };
    walk.module(&module);
    let mut report = walk.report;
    report.findings.sort_by_key(|finding| finding.span.start);
    report
}

impl<'a> Walk<'a> {
    fn module(&mut self, module: &Module) {
        let mut functions = Vec::new();
        for declaration in &module.prolog {
            match &declaration.kind {
                // No call would be known to be a built-in function.
                DeclarationKind::DefaultFunctionNamespace(_) => return,
                DeclarationKind::DefaultCollation(_) => self.has_collation = true,
                DeclarationKind::DefaultElementNamespace(uri) => self.namespaces.push((Str::default(), uri.clone())),
                DeclarationKind::Namespace { prefix, uri } => self.namespaces.push((prefix.clone(), uri.clone())),
                DeclarationKind::ImportModule(import) => {
                    self.namespaces.extend(import.prefix.clone().map(|prefix| (prefix, import.uri.clone())));
                }
                DeclarationKind::Variable(variable) => {
                    let value = match &variable.value {
                        Some(value) if !variable.external => self.value(value, &Value::Unknown),
                        Some(_) | None => self.external(&variable.name),
                    };
                    self.bind(&variable.name, value);
                }
                DeclarationKind::Function(function) => functions.push(function),
                _ => {}
            }
        }
        // A function may serve other documents too, so its parameters are unknown.
        for function in functions {
            let outer = self.variables.len();
            function.params.iter().for_each(|parameter| self.bind(&parameter.name, Value::Unknown));
            function.body.iter().for_each(|body| drop(self.value(body, &Value::Unknown)));
            self.variables.truncate(outer);
        }
        module.body().into_iter().for_each(|body| drop(self.value(body, &Value::Unknown)));
    }

    fn external(&self, name: &Name) -> Value<'a> {
        let string = self.subject.strings.iter().find(|(known, _)| *known == name.local);
        match string {
            _ if name.qualifier != Qualifier::None => Value::Unknown,
            Some((_, text)) => Value::String(text.clone()),
            None => Value::Unknown,
        }
    }

    fn bind(&mut self, name: &Name, value: Value<'a>) {
        self.variables.push((name.to_string(), value));
    }

    fn value(&mut self, expr: &Expr, context: &Value<'a>) -> Value<'a> {
        if self.depth >= HINT_DEPTH_MAX || self.steps >= HINT_STEPS_MAX {
            return Value::Unknown;
        }
        let variables = self.variables.len();
        let namespaces = self.namespaces.len();
        self.depth += 1;
        let value = self.evaluate(expr, context);
        self.depth -= 1;
        self.variables.truncate(variables);
        self.namespaces.truncate(namespaces);
        self.steps += if let Value::Nodes(nodes) = &value { nodes.paths.len() } else { 1 };
        value
    }

    fn evaluate(&mut self, expr: &Expr, context: &Value<'a>) -> Value<'a> {
        match &expr.kind {
            ExprKind::String(text) => return Value::String(text.clone()),
            ExprKind::ContextItem => return context.clone(),
            ExprKind::Variable(name) => {
                let name = name.to_string();
                let bound = self.variables.iter().rfind(|(known, _)| *known == name);
                return bound.map(|(_, value)| value.clone()).unwrap_or_default();
            }
            ExprKind::Path(path) => return self.path(path, context),
            ExprKind::Step(step) => {
                let selected = self.step(step, expr.span, context).map(Value::Nodes).unwrap_or_default();
                return self.filter(selected, &step.predicates);
            }
            ExprKind::Filter { base, predicates } => {
                // As in `(a, "default")[1]`.
                let has_fallback = matches!(base.kind, ExprKind::Sequence(_));
                let base = self.optional_if(has_fallback, |walk| walk.value(base, context));
                return self.filter(base, predicates);
            }
            ExprKind::SimpleMap(all) => {
                return all.iter().fold(context.clone(), |input, next| self.value(next, &input.item()));
            }
            ExprKind::Call { name, .. } | ExprKind::Arrow { target: ArrowTarget::Name(name), .. } => {
                return self.call(name, expr, context);
            }
            ExprKind::Flwor { clauses, result } => return self.flwor(clauses, result, context),
            ExprKind::Quantified { bindings, satisfies, .. } => {
                for binding in bindings {
                    let input = self.value(&binding.input, context);
                    self.bind(&binding.variable, input.item());
                }
                self.condition(satisfies, context);
            }
            ExprKind::If { condition, then, otherwise } => {
                let found = self.report.findings.len();
                self.optional_if(true, |walk| walk.condition(condition, context));
                // A branch may use what the condition has tested for.
                let is_guarded = condition.find(|it| matches!(it.kind, ExprKind::Step(_))).is_some();
                self.optional_if(is_guarded && found == self.report.findings.len(), |walk| {
                    walk.value(then, context);
                    walk.value(otherwise, context);
                });
            }
            ExprKind::And(all) | ExprKind::Or(all) => all.iter().for_each(|one| self.condition(one, context)),
            ExprKind::Union(all) => self.union(all, context),
            ExprKind::Binary(operator, left, right) => {
                return self.binary(*operator, [left, right], expr.span, context);
            }
            ExprKind::Unary(_, operand) | ExprKind::CastAs(operand, _) => {
                self.atomize(operand, Use::Number, expr.span, context);
            }
            ExprKind::Concat(_) | ExprKind::StringConstructor(_) => {
                expr.operands().into_iter().for_each(|part| drop(self.atomize(part, Use::Text, expr.span, context)));
            }
            ExprKind::DirectElement(element) => self.element(element, context),
            ExprKind::Map(entries) => entries.iter().for_each(|(key, value)| self.entry(key, value, context)),
            ExprKind::Delete(target) => drop(self.optional_if(true, |walk| walk.value(target, context))),
            _ => return self.other(expr, context),
        }
        Value::Unknown
    }

    /// An expression that does nothing of interest with its operands.
    fn other(&mut self, expr: &Expr, context: &Value<'a>) -> Value<'a> {
        expr.variables().into_iter().for_each(|name| self.bind(name, Value::Unknown));
        let changes_focus = matches!(expr.kind, ExprKind::InlineFunction(_) | ExprKind::TransformWith { .. });
        for operand in expr.operands() {
            self.value(operand, if changes_focus { &Value::Unknown } else { context });
        }
        match &expr.kind {
            ExprKind::Sequence(items) if items.len() > 1 => Value::Several,
            _ => Value::Unknown,
        }
    }

    fn optional_if<T>(&mut self, is_optional: bool, work: impl FnOnce(&mut Self) -> T) -> T {
        let was_optional = self.is_optional;
        self.is_optional |= is_optional;
        let result = work(self);
        self.is_optional = was_optional;
        result
    }

    /// Alternatives of which one matches are written for documents that may not be here.
    fn union(&mut self, all: &[Expr], context: &Value<'a>) {
        let found = self.report.findings.len();
        let matching = all.iter().filter(|one| matches!(self.value(one, context), Value::Nodes(_))).count();
        if matching > 0 {
            self.report.findings.truncate(found);
        }
    }

    fn path(&mut self, path: &PathExpr, context: &Value<'a>) -> Value<'a> {
        let mut current = context.clone();
        if path.absolute {
            current = current.with(|nodes| nodes.paths = vec![DOCUMENT]);
        }
        for step in &path.steps {
            let is_several = step.descend || matches!(&current, Value::Nodes(nodes) if nodes.is_several);
            if let (true, Value::Nodes(nodes)) = (step.descend, &current) {
                let below = nodes.outline.axis(Axis::DescendantOrSelf, &nodes.paths);
                self.steps += nodes.outline.paths.len();
                let nodes = below.map(|paths| Nodes { paths, ..nodes.clone() });
                current = nodes.map(Value::Nodes).unwrap_or_default();
            }
            current = match self.value(&step.expr, &current.item()) {
                Value::Unknown if is_several => Value::Several,
                value => value.with(|nodes| nodes.is_several |= is_several),
            };
        }
        current
    }

    fn filter(&mut self, mut value: Value<'a>, predicates: &[Expr]) -> Value<'a> {
        for predicate in predicates {
            value = value.item();
            self.condition(predicate, &value);
            let text = self.subject.text.get(predicate.span.start as usize..predicate.span.end as usize);
            if text.map(str::trim) == Some("0") {
                let message = "position 0 matches nothing".to_owned();
                let help = "write [1] for the first item".to_owned();
                self.report.findings.push(Finding::new(Kind::PositionZero, predicate.span, message, help));
            }
            if !matches!(predicate.kind, ExprKind::Integer(_)) {
                value = value.with(|nodes| nodes.is_filtered = true);
            }
        }
        value
    }

    fn flwor(&mut self, clauses: &[Clause], result: &Expr, context: &Value<'a>) -> Value<'a> {
        let outer = self.variables.len();
        for clause in clauses {
            match clause {
                Clause::For(binding) => {
                    let input = self.value(&binding.input, context);
                    clause.variables().into_iter().for_each(|name| self.bind(name, Value::Unknown));
                    self.bind(&binding.variable, input.item());
                }
                Clause::Let(binding) => {
                    let value = self.value(&binding.value, context);
                    let is_converted = binding.is_score || binding.declared_type.is_some();
                    self.bind(&binding.variable, if is_converted { Value::Unknown } else { value });
                }
                Clause::Where(condition) => {
                    self.condition(condition, context);
                    for (_, value) in &mut self.variables[outer..] {
                        *value = std::mem::take(value).with(|nodes| nodes.is_filtered = true);
                    }
                }
                Clause::GroupBy(keys) => {
                    for (key, value) in keys.iter().filter_map(|key| Some((key, key.value.as_ref()?))) {
                        let value = self.atomize(value, Use::Text, value.span, context);
                        self.bind(&key.variable, if key.declared_type.is_some() { Value::Unknown } else { value });
                    }
                }
                Clause::OrderBy { specs, .. } => {
                    for spec in specs {
                        let key = self.atomize(&spec.key, Use::Text, spec.key.span, context);
                        if let Some(key) = self.operand(&key, spec.key.span).filter(|_| spec.collation.is_none()) {
                            self.sort(&key, |function| format!("{function}({})", key.text));
                        }
                    }
                }
                Clause::Window(_) | Clause::Count(_) => {
                    clause.variables().into_iter().for_each(|name| self.bind(name, Value::Unknown));
                }
            }
        }
        let result = self.value(result, context);
        match result {
            _ if clauses.iter().all(|clause| matches!(clause, Clause::Let(_))) => result,
            Value::Nodes(_) => result.with(|nodes| nodes.is_several = true),
            Value::Unknown | Value::String(_) | Value::Several => Value::Several,
        }
    }

    fn condition(&mut self, expr: &Expr, context: &Value<'a>) {
        self.value(expr, context);
    }

    fn atomize(&mut self, expr: &Expr, how: Use, operation: Span, context: &Value<'a>) -> Value<'a> {
        let value = self.value(expr, context);
        self.note_use(&value, expr.span, how, operation);
        value.atomized()
    }

    fn binary(&mut self, operator: BinaryOp, sides: [&Expr; 2], span: Span, context: &Value<'a>) -> Value<'a> {
        let values = sides.map(|side| self.value(side, context));
        match operator {
            BinaryOp::Is | BinaryOp::Precedes | BinaryOp::Follows | BinaryOp::Intersect | BinaryOp::Except => {
                return Value::Unknown;
            }
            BinaryOp::Range => return Value::Several,
            _ => {}
        }
        let strings = Vec::from_iter(values.iter().filter_map(|value| match value {
            Value::String(text) => Some(text),
            Value::Unknown | Value::Several | Value::Nodes(_) => None,
        }));
        // That tests whether there is any text, and does so correctly.
        if strings.iter().any(|text| text.is_empty()) {
            return Value::Unknown;
        }
        for (value, side) in values.iter().zip(sides) {
            self.note_use(value, side.span, if strings.is_empty() { Use::Number } else { Use::Text }, span);
        }
        Value::Unknown
    }

    fn call(&mut self, function: &Name, call: &Expr, context: &Value<'a>) -> Value<'a> {
        let arguments = call.operands();
        let local = match &function.qualifier {
            Qualifier::None => function.local.as_str(),
            Qualifier::Prefix(prefix) if prefix.as_str() == "fn" => function.local.as_str(),
            Qualifier::Prefix(prefix) if prefix.as_str() == "xs" => "number",
            Qualifier::Prefix(_) | Qualifier::Uri(_) => "",
        };
        let is_test = matches!(local, "not" | "empty" | "exists") || function.local.as_str() == "json-remove";
        if let ("not" | "boolean", [only]) = (local, &arguments[..]) {
            self.optional_if(is_test, |walk| walk.condition(only, context));
            return Value::Unknown;
        }
        let values =
            self.optional_if(is_test, |walk| Vec::from_iter(arguments.iter().map(|it| walk.value(it, context))));
        let how = match local {
            "sum" | "avg" | "min" | "max" => Some(Use::Aggregated),
            "number" if function.prefix().is_none_or(|prefix| prefix.as_str() == "fn") => None,
            "number" | "abs" | "round" | "floor" | "ceiling" | "format-number" => Some(Use::Number),
            _ => None,
        };
        if let Some(how) = how {
            values.iter().zip(&arguments).for_each(|(value, it)| self.note_use(value, it.span, how, call.span));
        }
        let span = arguments.first().map_or(call.span, |first| first.span);
        match (local, &values[..]) {
            ("collection", []) => self.documents(&self.subject.default_container, false, span),
            ("collection", [Value::String(uri)]) => self.documents(uri, false, span),
            ("doc", [Value::String(uri)]) => self.documents(uri, true, span),
            ("head" | "zero-or-one" | "exactly-one", [input]) => input.clone().item(),
            ("reverse" | "tail" | "subsequence" | "unordered", [input, ..]) => input.clone(),
            ("data", []) => context.clone().atomized(),
            ("data" | "distinct-values", [input]) => input.clone().atomized(),
            ("sort", [input]) => {
                if let Some(key) = self.operand(input, span) {
                    self.sort(&key, |function| format!("sort({}, (), {function}#1)", key.text));
                }
                input.clone()
            }
            ("count", [input]) => {
                self.report.findings.extend(self.operand(input, span).and_then(|operand| operand.counted()));
                Value::Unknown
            }
            ("tokenize", _) => Value::Several,
            _ => Value::Unknown,
        }
    }

    fn element(&mut self, element: &DirectElement, context: &Value<'a>) {
        let declared = element.namespaces.iter();
        self.namespaces.extend(declared.map(|it| (it.prefix.clone().unwrap_or_default(), it.uri.clone())));
        for part in element.attributes.iter().flat_map(|attribute| &attribute.value) {
            if let AttributePart::Expr(expr) = part {
                self.atomize(expr, Use::Text, expr.span, context);
            }
        }
        for part in &element.content {
            if let ContentPart::Enclosed(expr) | ContentPart::Direct(expr) = part {
                self.value(expr, context);
            }
        }
    }

    fn entry(&mut self, key: &Expr, value: &Expr, context: &Value<'a>) {
        let key = match self.atomize(key, Use::Text, key.span, context) {
            Value::String(key) if key.len() <= HINTED_EXPRESSION_BYTES_MAX => format!("{:?}", key.as_str()),
            _ => "this key".to_owned(),
        };
        if matches!(self.value(value, context), Value::Several | Value::Nodes(Nodes { is_several: true, .. })) {
            let message = format!("the value of {key} is a sequence, which JSON cannot represent");
            let help = "enclose it in array { }".to_owned();
            self.report.findings.push(Finding::new(Kind::SequenceInMap, value.span, message, help));
        }
    }
}
