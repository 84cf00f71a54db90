//! What a caller passes to a stylesheet, and what it gets back.

use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::serialize::{self, Parameters};
use phoenixmldb_xdm::{Node, NodeKind, QName, QueryBudget, Sequence, Str};
use std::collections::HashMap;

/// The principal module of a stylesheet.
#[derive(Clone, Debug)]
pub enum Source {
    /// An absolute URI for the resolver. A fragment identifies an embedded stylesheet.
    Location(Str),
    /// A document, or the outermost element of the module.
    Node(Node),
}

/// What is decided before a stylesheet is compiled.
#[derive(Clone, Debug, Default)]
pub struct CompileOptions {
    /// Values for parameters with `static="yes"`.
    pub static_params: HashMap<QName, Sequence>,
    /// See [`crate::Options::collations`].
    pub collations: Vec<(Str, Str)>,
    /// Replaces the base URI of the principal module.
    pub base_uri: Option<Str>,
    /// Whether the stylesheet was generated from a Schematron schema. Stored schemas rely on these differences:
    ///
    /// - The error of a variable is raised where the variable is read, and can be caught there.
    /// - Version 1.0 formats and sums numbers as XPath 1.0 does, and a missing document remains an error.
    /// - Expressions may use XQuery syntax, and unknown attributes of instructions are ignored.
    pub is_schematron: bool,
}

/// Where a transformation starts (XSLT 3.0 §2.3).
#[derive(Clone, Debug)]
pub enum Entry {
    /// Applies the template rules of a mode.
    Apply {
        /// By default, the global context item.
        selection: Option<Sequence>,
        /// The mode whose rules are applied.
        mode: InitialMode,
    },
    /// Calls a named template, by default `xsl:initial-template`.
    Template(Option<QName>),
    /// Calls a function that is declared public.
    Function {
        /// Identifies the function, together with the number of arguments.
        name: QName,
        /// Converted to the types of the parameters.
        args: Vec<Sequence>,
    },
}

impl Default for Entry {
    fn default() -> Self {
        Self::Apply { selection: None, mode: InitialMode::Default }
    }
}

/// The mode in which a transformation starts.
#[derive(Clone, Debug)]
pub enum InitialMode {
    /// The `default-mode` of the principal module.
    Default,
    /// The unnamed mode, whatever the default is.
    Unnamed,
    /// A mode that the stylesheet mentions.
    Named(QName),
}

/// The form in which results are needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Delivery {
    /// A document node, unless `build-tree` is off.
    #[default]
    Document,
    /// Only for [`ResultDocument::serialize`], which then honors `disable-output-escaping`.
    Serialized,
    /// The items as the stylesheet returns them.
    Raw,
}

/// One run of a stylesheet. The global context item and the stylesheet parameters are in the dynamic context.
#[derive(Clone, Debug, Default)]
pub struct Invocation {
    /// The component that is evaluated first.
    pub entry: Entry,
    /// Parameters for the first templates.
    pub params: Vec<(QName, Sequence)>,
    /// Tunnel parameters for the first templates.
    pub tunnel_params: Vec<(QName, Sequence)>,
    /// The URI of the principal result, against which the others are resolved.
    pub base_output_uri: Option<Str>,
    /// Applies to the principal and the secondary results.
    pub delivery: Delivery,
    /// Whether `xsl:assert` is evaluated.
    pub checks_assertions: bool,
    /// Whether messages and warnings are returned, instead of being passed to [`crate::Resolver::trace`].
    pub keeps_messages: bool,
}

/// Everything that a transformation produces.
#[derive(Debug)]
pub struct Transformed {
    /// The result of the entry point.
    pub principal: ResultDocument,
    /// The results of `xsl:result-document`.
    pub secondary: Vec<ResultDocument>,
    /// A document for each `xsl:message`.
    pub messages: Vec<Node>,
    /// The warnings that the modes ask for.
    pub warnings: Vec<String>,
}

/// A result with the serialization that the stylesheet asks for.
#[derive(Debug)]
pub struct ResultDocument {
    /// `None` for a principal result without a base output URI.
    pub uri: Option<Str>,
    /// Its form depends on the [`Delivery`].
    pub value: Sequence,
    /// Includes the defaults that depend on the value.
    pub parameters: Parameters,
}

impl ResultDocument {
    pub(super) fn is_empty(&self) -> bool {
        self.value
            .iter()
            .all(|item| item.as_node().is_some_and(|node| node.kind() == NodeKind::Document && node.tree.len() == 1))
    }

    /// Errors: those of serialization, and those of the budget.
    pub fn serialize(&self, budget: &QueryBudget) -> Result<String> {
        serialize::sequence_within(&self.value, &self.parameters, budget)
    }
}
