//! The compiled form of a stylesheet: rules and instructions, whose expressions are ordinary [`Plan`]s.

use crate::compile::plan::{Plan, Predicate, SharedCollation, Slot, StepTest};
use crate::confined::LoadedModule;
use crate::context::{DecimalFormat, StaticContext};
use crate::syntax::ast::Span;
use hashbrown::HashMap;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::error::{Location, Result};
use phoenixmldb_xdm::types::{NameTest, SequenceType};
use phoenixmldb_xdm::{Node, QName, Sequence, Str};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// The index of the unnamed mode in [`Declarations::modes`].
pub(super) const UNNAMED_MODE: usize = 0;

/// Everything that the modules of a stylesheet declare. Components refer to each other by index.
#[derive(Debug, Default)]
pub(crate) struct Declarations {
    /// Whether the error of a variable is raised where the variable is read.
    pub(super) defers_errors: bool,
    pub(super) templates: Vec<Template>,
    pub(super) template_names: HashMap<QName, usize>,
    pub(super) modes: Vec<Mode>,
    pub(super) mode_names: HashMap<QName, usize>,
    pub(super) default_mode: usize,
    pub(super) functions: Vec<Function>,
    pub(super) globals: Vec<Global>,
    pub(super) param_ids: HashMap<QName, ParamId>,
    pub(super) attribute_sets: Vec<Vec<Framed<Block>>>,
    pub(super) keys: Vec<Key>,
    pub(super) key_names: HashMap<QName, usize>,
    pub(super) accumulators: Vec<Accumulator>,
    pub(super) accumulator_names: HashMap<QName, usize>,
    /// In the order in which they are tried.
    pub(super) space_rules: Vec<SpaceRule>,
    pub(super) outputs: HashMap<Option<QName>, OutputFormat>,
    pub(super) character_maps: HashMap<QName, HashMap<char, Str>>,
    pub(super) context_item: Option<ContextItem>,
    pub(super) is_version_1: bool,
    /// The modules that the resolver cannot provide, by URI, for `document('')`.
    pub(super) modules: HashMap<Str, Node>,
    /// Decides, for each caller anew, whether the stylesheet may use a role.
    pub(super) loaded: Vec<LoadedModule>,
    pub(crate) decimal_formats: std::collections::HashMap<Option<QName>, DecimalFormat>,
    /// An entry for each element of the stylesheet. A span is the range of an element and its descendants in this list.
    pub(crate) locations: Vec<Location>,
}

/// An operation of XPath expressions that only stylesheets have.
#[derive(Clone, Debug)]
pub(crate) enum Operation {
    /// The body of an `xsl:function`.
    Function(usize),
    /// The value of a global variable or parameter.
    Global(usize),
    /// The namespace axis from its operand.
    Namespaces(StepTest),
    /// The context item, at the start of an expression that calls `current()`.
    Current,
    CurrentGroup,
    CurrentGroupingKey,
    CurrentMergeGroup,
    CurrentMergeKey,
    CurrentOutputUri,
    RegexGroup,
    /// `dyn:evaluate`. The operands are the text, the context item, and the values of the local variables.
    Evaluate(Arc<DynamicScope>),
    /// A general comparison by the rules of XPath 1.0.
    Compare(compare::Op, SharedCollation),
    /// The conversions of XPath 1.0, which all ignore items after the first.
    First,
    String,
    Number,
    ArithmeticOperand,
    /// A pure function of one operand.
    Apply(fn(Sequence) -> Result<Sequence>),
}

#[derive(Debug)]
pub(crate) struct DynamicScope {
    pub(crate) variables: Vec<QName>,
    pub(crate) context: Arc<StaticContext>,
}

impl Operation {
    /// Whether the result depends on the operands alone.
    pub(crate) const fn is_pure(&self) -> bool {
        matches!(
            self,
            Self::Namespaces(_)
                | Self::Current
                | Self::Compare(..)
                | Self::First
                | Self::String
                | Self::Number
                | Self::ArithmeticOperand
                | Self::Apply(_)
        )
    }
}

/// Code that runs in a frame of its own.
#[derive(Debug)]
pub(super) struct Framed<T> {
    pub(super) code: T,
    pub(super) slots: usize,
}

/// The name of a template parameter, interned so that calls compare integers.
pub(super) type ParamId = usize;

#[derive(Debug)]
pub(super) struct Template {
    pub(super) pattern: Option<Framed<Pattern>>,
    pub(super) params: Vec<Param>,
    pub(super) context_item: Option<ContextItem>,
    pub(super) body: Block,
    pub(super) result: Option<TypeCheck>,
    pub(super) slots: usize,
    /// The import precedences that `xsl:apply-imports` considers. The end is that of the template itself.
    pub(super) imports: Range<usize>,
    pub(super) has_priority: bool,
    pub(super) is_private: bool,
    pub(super) span: Span,
}

#[derive(Debug, PartialEq)]
pub(super) struct ContextItem {
    pub(super) is_required: bool,
    pub(super) is_absent: bool,
    pub(super) item_type: Option<SequenceType>,
}

#[derive(Debug)]
pub(super) struct Param {
    pub(super) name: QName,
    pub(super) id: ParamId,
    pub(super) slot: Slot,
    pub(super) is_tunnel: bool,
    pub(super) is_required: bool,
    pub(super) default: Value,
}

#[derive(Debug)]
pub(super) struct WithParam {
    pub(super) id: ParamId,
    pub(super) is_tunnel: bool,
    pub(super) value: Value,
}

#[derive(Debug)]
pub(super) struct Global {
    pub(super) name: QName,
    pub(super) is_param: bool,
    pub(super) is_required: bool,
    pub(super) value: Value,
}

#[derive(Debug)]
pub(super) struct Function {
    pub(super) body: Value,
    pub(super) arity: usize,
    /// Whether calls with the same arguments share one result.
    pub(super) is_memoized: bool,
}

/// How a variable, parameter or function gets its value.
#[derive(Debug)]
pub(super) struct Value {
    pub(super) content: Block,
    pub(super) check: Option<TypeCheck>,
}

/// The conversion that an `as` attribute asks for.
#[derive(Clone, Debug)]
pub(super) struct TypeCheck {
    pub(super) wanted: SequenceType,
    pub(super) code: &'static str,
    /// What messages call the value.
    pub(super) subject: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum OnNoMatch {
    #[default]
    TextOnlyCopy,
    ShallowCopy,
    DeepCopy,
    ShallowSkip,
    DeepSkip,
    Fail,
}

#[derive(Debug, Default)]
pub(super) struct Mode {
    /// The best rule first. The position of a rule is its rank.
    pub(super) rules: Vec<Rule>,
    /// The ranks of the rules that require a local name.
    pub(super) by_name: HashMap<Str, Vec<usize>>,
    /// The ranks of the other rules, for each kind of node and then for other items.
    pub(super) by_kind: [Vec<usize>; 7],
    pub(super) on_no_match: OnNoMatch,
    pub(super) fails_on_multiple_match: bool,
    pub(super) warns_on_multiple_match: bool,
    pub(super) warns_on_no_match: bool,
    pub(super) is_typed: bool,
    pub(super) is_private: bool,
    pub(super) accumulators: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Rule {
    pub(super) template: usize,
    pub(super) alternative: usize,
    pub(super) precedence: usize,
    pub(super) priority: f64,
}

#[derive(Debug)]
pub(super) struct Pattern {
    pub(super) alternatives: Vec<Matcher>,
    /// The slot that `current()` reads.
    pub(super) current: Option<Slot>,
    pub(super) reads_locals: bool,
}

#[derive(Debug)]
pub(super) enum Matcher {
    /// `.[predicates]`, which matches items of any kind.
    Item(Vec<Predicate>),
    Document,
    Step(Box<PatternStep>),
    Namespace(StepTest),
    /// The nodes of an expression that starts at a variable, a function call or the root.
    Rooted(Plan),
    Relative(Box<RelativePath>),
    Intersect(Box<[Matcher; 2]>),
    Except(Box<[Matcher; 2]>),
}

/// The nodes that an expression selects from one of their ancestors.
#[derive(Debug)]
pub(super) struct RelativePath {
    pub(super) plan: Plan,
    /// What that ancestor has to match.
    pub(super) origin: Option<Matcher>,
    pub(super) cache_id: Option<usize>,
}

/// A step on the child or attribute axis, which is matched from right to left.
#[derive(Debug)]
pub(super) struct PatternStep {
    pub(super) axis: Axis,
    pub(super) test: StepTest,
    pub(super) predicates: Vec<Predicate>,
    /// Identifies the cached selection of a positional step that depends on the parent alone.
    pub(super) cache_id: Option<usize>,
    /// Whether a predicate may call `position` or `last`.
    pub(super) reads_position: bool,
    pub(super) parent: Option<Matcher>,
    /// Whether any ancestor may match `parent`.
    pub(super) skips_levels: bool,
}

#[derive(Debug, Default)]
pub(super) struct Key {
    pub(super) definitions: Vec<Framed<Selection>>,
    pub(super) collation: SharedCollation,
    pub(super) is_composite: bool,
    /// XSLT 1.0 compares all keys as strings.
    pub(super) compares_strings: bool,
}

/// A value for each node that matches a pattern.
#[derive(Debug)]
pub(super) struct Selection {
    pub(super) pattern: Pattern,
    pub(super) value: Block,
}

#[derive(Debug)]
pub(super) struct Accumulator {
    pub(super) initial: Framed<Plan>,
    pub(super) check: Option<TypeCheck>,
    /// The first slot of a rule is `$value`.
    pub(super) start_rules: Vec<Framed<Selection>>,
    pub(super) end_rules: Vec<Framed<Selection>>,
}

#[derive(Debug)]
pub(super) struct SpaceRule {
    pub(super) test: NameTest,
    pub(super) strips: bool,
    pub(super) precedence: usize,
}

/// Serialization parameters by name. Lists of names have the form `Q{uri}local`.
pub(super) type OutputFormat = BTreeMap<Str, Str>;

/// An attribute or text value template.
#[derive(Debug)]
pub(super) enum ValueTemplate {
    Fixed(Str),
    Parts(Vec<Plan>),
}

/// A sequence constructor. A `select` attribute becomes a block of one [`Kind::Sequence`].
pub(super) type Block = Vec<Instruction>;

#[derive(Debug)]
pub(super) struct Instruction {
    pub(super) kind: Kind,
    pub(super) span: Span,
}

#[derive(Debug)]
pub(super) enum Kind {
    Text(Str),
    TextTemplate(ValueTemplate),
    ValueOf(Box<SimpleContent>),
    Unescaped(Box<SimpleContent>),
    Sequence(Plan),
    Block(Block),
    Variable(Slot, Box<Value>),
    Choose {
        branches: Vec<(Plan, Block)>,
        otherwise: Block,
    },
    ForEach {
        select: Box<Sorted>,
        body: Block,
    },
    PerformSort(Box<Sorted>),
    ForEachGroup(Box<ForEachGroup>),
    Merge(Box<Merge>),
    Iterate(Box<Iterate>),
    NextIteration(Vec<WithParam>),
    Break(Block),
    AnalyzeString(Box<AnalyzeString>),
    /// Without a selection it processes the children, and without a mode it stays in the current one.
    ApplyTemplates {
        select: Option<Box<Sorted>>,
        mode: Option<usize>,
        params: Vec<WithParam>,
    },
    CallTemplate {
        template: usize,
        params: Vec<WithParam>,
        is_tail: bool,
    },
    NextMatch {
        only_imports: bool,
        params: Vec<WithParam>,
    },
    Element(Box<Element>),
    Attribute(Box<Name>, Box<SimpleContent>),
    LiteralAttribute(QName, ValueTemplate),
    AttributeSet(usize),
    Comment(Box<SimpleContent>),
    ProcessingInstruction(ValueTemplate, Box<SimpleContent>),
    Namespace(ValueTemplate, Box<SimpleContent>),
    Document {
        content: Block,
        base_uri: Option<Str>,
    },
    Copy(Box<ShallowCopy>),
    CopyOf(Box<DeepCopy>),
    Number(Box<Number>),
    Message(Box<Message>),
    Try {
        body: Block,
        catches: Vec<Catch>,
    },
    Map(Block),
    MapEntry(Box<Plan>, Block),
    WherePopulated(Block),
    /// A block that contains `xsl:on-empty` or `xsl:on-non-empty`.
    Conditional(Block),
    OnEmpty(Block),
    OnNonEmpty(Block),
    ResultDocument(Box<ResultDocument>),
    SourceDocument(Box<SourceDocument>),
    Evaluate(Box<Evaluate>),
}

#[derive(Debug)]
pub(super) struct SimpleContent {
    pub(super) content: Block,
    pub(super) separator: ValueTemplate,
}

#[derive(Debug)]
pub(super) enum Name {
    Fixed(QName),
    Computed { name: ValueTemplate, namespace: Option<ValueTemplate>, context: Arc<StaticContext> },
}

#[derive(Debug)]
pub(super) struct Element {
    pub(super) name: Name,
    pub(super) namespaces: Vec<(Str, Str)>,
    pub(super) inherits_namespaces: bool,
    pub(super) content: Block,
    pub(super) base_uri: Option<Str>,
}

#[derive(Debug)]
pub(super) struct ShallowCopy {
    pub(super) select: Option<Plan>,
    pub(super) copies_namespaces: bool,
    pub(super) inherits_namespaces: bool,
    pub(super) attribute_sets: Block,
    pub(super) content: Block,
}

#[derive(Debug)]
pub(super) struct DeepCopy {
    pub(super) select: Plan,
    pub(super) copies_namespaces: bool,
    pub(super) copies_accumulators: bool,
    pub(super) base_uri: Option<Str>,
}

#[derive(Debug)]
pub(super) struct Sorted {
    pub(super) input: Block,
    pub(super) keys: Vec<SortKey>,
}

#[derive(Debug)]
pub(super) struct SortKey {
    pub(super) value: Block,
    pub(super) order: Option<ValueTemplate>,
    pub(super) lang: Option<ValueTemplate>,
    pub(super) collation: Option<ValueTemplate>,
    pub(super) case_order: Option<ValueTemplate>,
    pub(super) data_type: Option<ValueTemplate>,
    pub(super) stable: Option<ValueTemplate>,
    pub(super) context: Arc<StaticContext>,
}

#[derive(Debug)]
pub(super) enum Grouping {
    By(Plan),
    Adjacent(Plan),
    StartingWith(Pattern),
    EndingWith(Pattern),
}

#[derive(Debug)]
pub(super) struct ForEachGroup {
    pub(super) select: Plan,
    pub(super) grouping: Grouping,
    pub(super) is_composite: bool,
    pub(super) collation: Option<ValueTemplate>,
    pub(super) keys: Vec<SortKey>,
    pub(super) body: Block,
    pub(super) context: Arc<StaticContext>,
}

#[derive(Debug)]
pub(super) struct Merge {
    pub(super) sources: Vec<MergeSource>,
    pub(super) action: Block,
}

#[derive(Debug)]
pub(super) struct MergeSource {
    pub(super) name: Option<Str>,
    pub(super) items: Option<Plan>,
    pub(super) uris: Option<Plan>,
    pub(super) select: Plan,
    pub(super) sorts: bool,
    pub(super) keys: Vec<SortKey>,
    pub(super) accumulators: Vec<usize>,
    pub(super) base_uri: Option<Str>,
}

#[derive(Debug)]
pub(super) struct Iterate {
    pub(super) select: Plan,
    pub(super) params: Vec<Param>,
    pub(super) on_completion: Block,
    pub(super) body: Block,
}

#[derive(Debug)]
pub(super) struct AnalyzeString {
    pub(super) select: Plan,
    pub(super) regex: ValueTemplate,
    pub(super) flags: Option<ValueTemplate>,
    pub(super) matching: Block,
    pub(super) non_matching: Block,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Single,
    Multiple,
    Any,
}

#[derive(Debug)]
pub(super) struct Number {
    pub(super) value: Option<Plan>,
    pub(super) select: Option<Plan>,
    pub(super) level: Level,
    pub(super) count: Option<Pattern>,
    pub(super) from: Option<Pattern>,
    /// Identifies the cached counts, unless the patterns read local variables.
    pub(super) cache_id: Option<usize>,
    pub(super) format: Option<ValueTemplate>,
    pub(super) lang: Option<ValueTemplate>,
    pub(super) ordinal: Option<ValueTemplate>,
    pub(super) start_at: Option<ValueTemplate>,
    pub(super) grouping_separator: Option<ValueTemplate>,
    pub(super) grouping_size: Option<ValueTemplate>,
    pub(super) is_version_1: bool,
}

/// `xsl:message`, or `xsl:assert` if it has an assertion.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) assertion: Option<Plan>,
    pub(super) content: Block,
    pub(super) terminate: Option<ValueTemplate>,
    pub(super) error_code: Option<ValueTemplate>,
    pub(super) context: Arc<StaticContext>,
}

#[derive(Debug)]
pub(super) struct Catch {
    pub(super) errors: Vec<NameTest>,
    /// Slots of `err:code`, `description`, `value`, `module`, `line-number` and `column-number`.
    pub(super) variables: [Slot; 6],
    pub(super) body: Block,
}

#[derive(Debug)]
pub(super) struct ResultDocument {
    pub(super) href: Option<ValueTemplate>,
    pub(super) format: Option<ValueTemplate>,
    pub(super) parameters: Vec<(Str, ValueTemplate)>,
    pub(super) content: Block,
    /// `exsl:document`, which is also allowed while a variable is evaluated.
    pub(super) is_extension: bool,
    pub(super) context: Arc<StaticContext>,
}

#[derive(Debug)]
pub(super) struct SourceDocument {
    pub(super) href: ValueTemplate,
    pub(super) accumulators: Vec<usize>,
    pub(super) body: Block,
    pub(super) base_uri: Option<Str>,
}

#[derive(Debug)]
pub(super) struct Evaluate {
    pub(super) xpath: Plan,
    pub(super) check: Option<TypeCheck>,
    pub(super) base_uri: Option<ValueTemplate>,
    pub(super) with_params: Option<Plan>,
    pub(super) context_item: Option<Plan>,
    pub(super) namespace_context: Option<Plan>,
    pub(super) params: Vec<(QName, Value)>,
    pub(super) context: Arc<StaticContext>,
}
