//! Modules, prologs and declarations as written (XQuery 3.1 §4).

use super::{Annotation, ArrowTarget, EmptyOrder, Expr, ExprKind, ItemType, Name, SequenceType, Span};
use phoenixmldb_xdm::Str;

/// A main or library module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Module {
    pub version: Option<VersionDecl>,
    pub kind: ModuleKind,
    /// The declarations in the order in which they are written.
    pub prolog: Vec<Declaration>,
}

impl Drop for Module {
    fn drop(&mut self) {
        let nothing = ModuleKind::Library { prefix: Str::from(""), uri: Str::from(""), span: Span::default() };
        let kind = std::mem::replace(&mut self.kind, nothing);
        let prolog = std::mem::take(&mut self.prolog);
        crate::stack::for_tree(|| drop((kind, prolog)));
    }
}

impl Module {
    /// All expressions of its variables, functions and body, at any depth.
    pub fn expressions(&self) -> impl Iterator<Item = &Expr> {
        let declared = self.prolog.iter().filter_map(|declaration| match &declaration.kind {
            DeclarationKind::Variable(variable) => variable.value.as_ref(),
            DeclarationKind::Function(function) => function.body.as_ref(),
            _ => None,
        });
        let mut waiting: Vec<&Expr> = declared.chain(self.body()).collect();
        std::iter::from_fn(move || waiting.pop().inspect(|expr| waiting.extend(expr.operands())))
    }

    /// The name and arity in each of its static calls and function references.
    pub(crate) fn calls(&self) -> impl Iterator<Item = (&Name, usize)> {
        self.expressions().filter_map(|expr| match &expr.kind {
            ExprKind::Call { name, args } => Some((name, args.len())),
            ExprKind::Arrow { target: ArrowTarget::Name(name), args, .. } => Some((name, args.len() + 1)),
            ExprKind::FunctionRef { name, arity } => Some((name, arity.parse().ok()?)),
            _ => None,
        })
    }

    /// The body of a main module; `None` for a library module.
    #[must_use]
    pub fn body(&self) -> Option<&Expr> {
        match &self.kind {
            ModuleKind::Main(body) => Some(body),
            ModuleKind::Library { .. } => None,
        }
    }
}

/// The kind of a module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ModuleKind {
    /// A main module with its body.
    Main(Expr),
    /// `module namespace prefix = "uri";`.
    Library {
        prefix: Str,
        /// The target namespace; never empty (XQST0088).
        uri: Str,
        span: Span,
    },
}

/// `xquery version "3.1" encoding "utf-8";`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionDecl {
    /// `1.0`, `3.0` or `3.1`.
    pub version: Option<Str>,
    /// The name of an encoding. Only its form is checked, because the text is decoded already.
    pub encoding: Option<Str>,
}

/// A declaration with its place in the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declaration {
    pub kind: DeclarationKind,
    pub span: Span,
}

/// All declarations of a prolog. The parser checks that those which may occur once do not occur twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeclarationKind {
    /// `declare boundary-space preserve|strip`.
    BoundarySpace { preserve: bool },
    /// `declare default collation "uri"`.
    DefaultCollation(Str),
    /// `declare base-uri "uri"`.
    BaseUri(Str),
    /// `declare construction strip|preserve`.
    Construction(ConstructionMode),
    /// `declare ordering ordered|unordered`.
    Ordering { ordered: bool },
    /// `declare default order empty greatest|least`.
    EmptyOrder(EmptyOrder),
    /// `declare copy-namespaces preserve|no-preserve, inherit|no-inherit`.
    CopyNamespaces { preserve: bool, inherit: bool },
    /// `declare revalidation strict|lax|skip` (Update Facility).
    Revalidation(RevalidationMode),
    /// `declare decimal-format` and `declare default decimal-format`.
    DecimalFormat(DecimalFormatDecl),
    /// `declare namespace prefix = "uri"`.
    Namespace {
        prefix: Str,
        /// The namespace. An empty one removes a predeclared prefix.
        uri: Str,
    },
    /// `declare default element namespace "uri"`.
    DefaultElementNamespace(Str),
    /// `declare default function namespace "uri"`.
    DefaultFunctionNamespace(Str),
    /// `import schema …`.
    ImportSchema(SchemaImport),
    /// `import module …`.
    ImportModule(ModuleImport),
    /// `declare context item …`.
    ContextItem(ContextItemDecl),
    /// `declare variable …`.
    Variable(Box<VariableDecl>),
    /// `declare function …`.
    Function(Box<FunctionDecl>),
    /// `declare option name "value"`.
    Option { name: Name, value: Str },
}

/// Whether elements in constructors keep the types of copied nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ConstructionMode {
    Strip,
    Preserve,
}

/// What happens to the types of nodes after updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RevalidationMode {
    Strict,
    Lax,
    Skip,
}

/// A declaration of a decimal format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecimalFormatDecl {
    /// `None` for the default format.
    pub name: Option<Name>,
    /// Properties with their values, each at most once.
    pub properties: Vec<(DecimalFormatProperty, Str)>,
}

/// A property of a decimal format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DecimalFormatProperty {
    DecimalSeparator,
    GroupingSeparator,
    Infinity,
    MinusSign,
    Nan,
    Percent,
    PerMille,
    ZeroDigit,
    Digit,
    PatternSeparator,
    ExponentSeparator,
}

impl DecimalFormatProperty {
    /// All properties, to look keywords up.
    pub const ALL: [Self; 11] = [
        Self::DecimalSeparator,
        Self::GroupingSeparator,
        Self::Infinity,
        Self::MinusSign,
        Self::Nan,
        Self::Percent,
        Self::PerMille,
        Self::ZeroDigit,
        Self::Digit,
        Self::PatternSeparator,
        Self::ExponentSeparator,
    ];

    /// The keyword of the property.
    #[must_use]
    pub fn keyword(self) -> &'static str {
        match self {
            Self::DecimalSeparator => "decimal-separator",
            Self::GroupingSeparator => "grouping-separator",
            Self::Infinity => "infinity",
            Self::MinusSign => "minus-sign",
            Self::Nan => "NaN",
            Self::Percent => "percent",
            Self::PerMille => "per-mille",
            Self::ZeroDigit => "zero-digit",
            Self::Digit => "digit",
            Self::PatternSeparator => "pattern-separator",
            Self::ExponentSeparator => "exponent-separator",
        }
    }
}

/// `import schema …`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaImport {
    pub prefix: SchemaPrefix,
    /// The target namespace.
    pub uri: Str,
    /// URIs where the schema may be found.
    pub locations: Vec<Str>,
}

/// What the namespace of a schema is bound to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaPrefix {
    None,
    /// `default element namespace`.
    DefaultElement,
    /// `namespace prefix =`.
    Prefix(Str),
}

/// `import module …`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModuleImport {
    /// The prefix to bind the namespace to.
    pub prefix: Option<Str>,
    /// The target namespace.
    pub uri: Str,
    /// URIs where the module may be found.
    pub locations: Vec<Str>,
}

/// `declare context item as T := …`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContextItemDecl {
    pub item_type: Option<ItemType>,
    pub external: bool,
    /// The value, or the default value if the declaration is external.
    pub value: Option<Expr>,
}

/// `declare %a variable $x as T := …`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VariableDecl {
    pub annotations: Vec<Annotation>,
    pub name: Name,
    pub declared_type: Option<SequenceType>,
    pub external: bool,
    /// The value, or the default value if the declaration is external. Only an external variable may have none.
    pub value: Option<Expr>,
}

/// `declare %a function f(…) as T { … }`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FunctionDecl {
    /// Annotations. `declare updating function` counts as `%updating`.
    pub annotations: Vec<Annotation>,
    pub name: Name,
    pub params: Vec<Param>,
    pub result: Option<SequenceType>,
    /// `None` for an external function.
    pub body: Option<Expr>,
}

/// A parameter of a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Param {
    pub name: Name,
    pub declared_type: Option<SequenceType>,
}
