//! The expressions inside an expression, and the variables that it binds, for walks that treat most kinds alike.

use super::{
    Argument, ArrowTarget, AttributePart, Clause, ComputedName, ContentPart, Expr, ExprKind, LookupKey, Name,
    StringPart,
};

fn arguments(args: &[Argument]) -> impl Iterator<Item = &Expr> {
    args.iter().filter_map(|arg| match arg {
        Argument::Expr(expr) => Some(expr),
        Argument::Placeholder(_) => None,
    })
}

fn computed(name: &ComputedName) -> Option<&Expr> {
    match name {
        ComputedName::Expr(name) => Some(name),
        ComputedName::Name(_) => None,
    }
}

fn looked_up(key: &LookupKey) -> Option<&Expr> {
    match key {
        LookupKey::Expr(key) => Some(key),
        LookupKey::Name(_) | LookupKey::Integer(_) | LookupKey::Wildcard => None,
    }
}

impl Expr {
    /// All expressions directly inside this one.
    #[must_use]
    pub fn operands(&self) -> Vec<&Self> {
        use ExprKind as Kind;
        match &self.kind {
            Kind::Integer(_)
            | Kind::Decimal(_)
            | Kind::Double(_)
            | Kind::String(_)
            | Kind::Variable(_)
            | Kind::ContextItem
            | Kind::FunctionRef { .. }
            | Kind::DirectComment(_)
            | Kind::DirectPi { .. } => Vec::new(),
            Kind::Unary(_, only)
            | Kind::InstanceOf(only, _)
            | Kind::TreatAs(only, _)
            | Kind::CastableAs(only, _)
            | Kind::CastAs(only, _)
            | Kind::CurlyArray(only)
            | Kind::ComputedDocument(only)
            | Kind::ComputedText(only)
            | Kind::ComputedComment(only)
            | Kind::Ordered(only)
            | Kind::Unordered(only)
            | Kind::Validate { operand: only, .. }
            | Kind::Delete(only) => vec![only],
            Kind::Binary(_, first, second)
            | Kind::Insert { source: first, target: second, .. }
            | Kind::ReplaceNode { target: first, source: second }
            | Kind::ReplaceValue { target: first, source: second }
            | Kind::Rename { target: first, name: second }
            | Kind::TransformWith { input: first, modify: second } => vec![first, second],
            Kind::Sequence(all)
            | Kind::Or(all)
            | Kind::And(all)
            | Kind::Concat(all)
            | Kind::Union(all)
            | Kind::SimpleMap(all)
            | Kind::SquareArray(all) => all.iter().collect(),
            Kind::Call { args, .. } => arguments(args).collect(),
            Kind::DynamicCall { function, args } | Kind::InvokeUpdating { function, args } => {
                [&**function].into_iter().chain(arguments(args)).collect()
            }
            Kind::Arrow { input, target, args } => {
                let function = if let ArrowTarget::Expr(function) = target { Some(&**function) } else { None };
                [&**input].into_iter().chain(function).chain(arguments(args)).collect()
            }
            Kind::InlineFunction(function) => vec![&function.body],
            Kind::Filter { base, predicates } => [&**base].into_iter().chain(predicates).collect(),
            Kind::Lookup { base, key } => [&**base].into_iter().chain(looked_up(key)).collect(),
            Kind::UnaryLookup(key) => looked_up(key).into_iter().collect(),
            Kind::Path(path) => path.steps.iter().map(|step| &step.expr).collect(),
            Kind::Step(step) => step.predicates.iter().collect(),
            Kind::Flwor { clauses, result } => clauses.iter().flat_map(Clause::operands).chain([&**result]).collect(),
            Kind::Quantified { bindings, satisfies, .. } => {
                bindings.iter().map(|binding| &binding.input).chain([&**satisfies]).collect()
            }
            Kind::If { condition, then, otherwise } => vec![condition, then, otherwise],
            Kind::Switch { operand, cases, default } => {
                let cases = cases.iter().flat_map(|case| case.operands.iter().chain([&case.result]));
                [&**operand].into_iter().chain(cases).chain([&**default]).collect()
            }
            Kind::Typeswitch { operand, cases, default, .. } => {
                [&**operand].into_iter().chain(cases.iter().map(|case| &case.result)).chain([&**default]).collect()
            }
            Kind::TryCatch { body, catches } => {
                [&**body].into_iter().chain(catches.iter().map(|catch| &catch.body)).collect()
            }
            Kind::Map(entries) => entries.iter().flat_map(|(key, value)| [key, value]).collect(),
            Kind::StringConstructor(parts) => parts
                .iter()
                .filter_map(|part| if let StringPart::Expr(expr) = part { Some(expr) } else { None })
                .collect(),
            Kind::DirectElement(element) => {
                let values = element.attributes.iter().flat_map(|attribute| &attribute.value);
                let values = values.filter_map(|part| match part {
                    AttributePart::Expr(expr) => Some(expr),
                    AttributePart::Text(_) => None,
                });
                let content = element.content.iter().filter_map(|part| match part {
                    ContentPart::Enclosed(expr) | ContentPart::Direct(expr) => Some(expr),
                    ContentPart::Text { .. } => None,
                });
                values.chain(content).collect()
            }
            Kind::ComputedElement { name, content }
            | Kind::ComputedAttribute { name, content }
            | Kind::ComputedNamespace { prefix: name, content }
            | Kind::ComputedPi { target: name, content } => computed(name).into_iter().chain([&**content]).collect(),
            Kind::Extension { operand, .. } => operand.as_deref().into_iter().collect(),
            Kind::CopyModify { bindings, modify, result } => {
                bindings.iter().map(|(_, value)| value).chain([&**modify, &**result]).collect()
            }
        }
    }

    /// The variables that this expression binds for some of its operands.
    #[must_use]
    pub fn variables(&self) -> Vec<&Name> {
        match &self.kind {
            ExprKind::Flwor { clauses, .. } => clauses.iter().flat_map(Clause::variables).collect(),
            ExprKind::Quantified { bindings, .. } => bindings.iter().map(|binding| &binding.variable).collect(),
            ExprKind::InlineFunction(function) => function.params.iter().map(|param| &param.name).collect(),
            ExprKind::Typeswitch { cases, default_variable, .. } => {
                cases.iter().flat_map(|case| &case.variable).chain(default_variable).collect()
            }
            ExprKind::CopyModify { bindings, .. } => bindings.iter().map(|(name, _)| name).collect(),
            _ => Vec::new(),
        }
    }

    /// The first expression that `is_wanted` accepts: this one, or one at any depth inside.
    pub fn find(&self, is_wanted: impl Fn(&Self) -> bool) -> Option<&Self> {
        let mut waiting = vec![self];
        while let Some(expr) = waiting.pop() {
            if is_wanted(expr) {
                return Some(expr);
            }
            waiting.extend(expr.operands().into_iter().rev());
        }
        None
    }
}

impl Clause {
    /// All expressions of the clause.
    #[must_use]
    pub fn operands(&self) -> Vec<&Expr> {
        match self {
            Self::For(binding) => vec![&binding.input],
            Self::Let(binding) => vec![&binding.value],
            Self::Window(window) => {
                [&window.input, &window.start.when].into_iter().chain(window.end.iter().map(|end| &end.when)).collect()
            }
            Self::Where(condition) => vec![condition],
            Self::GroupBy(specs) => specs.iter().filter_map(|spec| spec.value.as_ref()).collect(),
            Self::OrderBy { specs, .. } => specs.iter().map(|spec| &spec.key).collect(),
            Self::Count(_) => Vec::new(),
        }
    }

    /// The variables that the clause binds.
    #[must_use]
    pub fn variables(&self) -> Vec<&Name> {
        match self {
            Self::For(binding) => {
                [&binding.variable].into_iter().chain(&binding.position).chain(&binding.score).collect()
            }
            Self::Let(binding) => vec![&binding.variable],
            Self::Window(window) => {
                let conditions = [&window.start].into_iter().chain(&window.end);
                let others = conditions.flat_map(|at| [&at.current, &at.position, &at.previous, &at.next]);
                [&window.variable].into_iter().chain(others.flatten()).collect()
            }
            Self::GroupBy(specs) => specs.iter().map(|spec| &spec.variable).collect(),
            Self::Count(variable) => vec![variable],
            Self::Where(_) | Self::OrderBy { .. } => Vec::new(),
        }
    }
}
