//! `container describe`: the paths or element names of a container, with their counts and values.

use super::cells::{figure, last_step, values};
use super::element_names;
use crate::error::CliError;
use crate::output::{Out, shown};
use crate::table::table;
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::{DescribeContainerRequest, DescribeContainerResponse, DescriptionView, PathDescription};
use phoenixmldb_status::format::plural;
use phoenixmldb_xquery::syntax::string_literal;

#[derive(clap::Args)]
pub(crate) struct DescribeFlags {
    /// Describe only documents whose names begin with this
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// Describe only the elements at this path, such as /article/front, and what is below them
    #[arg(long)]
    path: Option<String>,
    /// List paths, or element names [default: paths with --json or --depth, otherwise auto]
    #[arg(long, value_enum)]
    view: Option<View>,
    /// Show only paths of at most this many steps
    #[arg(long, value_name = "STEPS", value_parser = clap::value_parser!(u32).range(1..))]
    depth: Option<u32>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum View {
    /// One row for each path
    Paths,
    /// One row for each element name
    Names,
    /// Names if there are more than 300 paths and far fewer names
    Auto,
}

/// `top` is the depth of the first row.
fn row(path: &PathDescription, top: u32, is_wide: bool) -> Vec<String> {
    let step = if path.depth == top { path.path.trim_start_matches('/') } else { last_step(path) };
    let indented = || format!("{}{step}", "  ".repeat(path.depth.saturating_sub(top) as usize));
    let types = match &path.types[..] {
        [only] => only.value.clone(),
        all => Vec::from_iter(all.iter().map(|it| format!("{} {}", it.value, it.count))).join(", "),
    };
    vec![
        shown(&if is_wide { path.path.clone() } else { indented() }).into_owned(),
        path.count.to_string(),
        figure(path, "documents", path.documents),
        match (path.min_per_parent, path.max_per_parent) {
            (least, most) if least == most => least.to_string(),
            (least, most) => format!("{least}-{most}"),
        },
        if path.distinct_values == 0 { "-".to_owned() } else { figure(path, "distinctValues", path.distinct_values) },
        types,
        values(path, is_wide),
    ]
}

fn text(description: &DescribeContainerResponse, is_wide: bool) -> String {
    let DescribeContainerResponse { documents, namespaces, paths, .. } = description;
    let is_by_name = description.view() == DescriptionView::Names;
    let listed = match is_by_name {
        true => plural(paths.iter().filter(|path| !path.attribute).count(), "element name"),
        false => plural(paths.len(), "path"),
    };
    let mut lines = vec![format!("{}, {listed}", plural(*documents as usize, "document"))];
    for (prefix, uri) in namespaces {
        let uri = string_literal(uri).replace('\n', "&#10;");
        let uri = shown(&uri);
        lines.push(match prefix.as_str() {
            "" => format!("declare default element namespace {uri};"),
            _ => format!("declare namespace {} = {uri};", shown(prefix)),
        });
    }
    if is_by_name && !paths.is_empty() {
        lines.push(format!("\n{}", table(&element_names::rows(paths, is_wide)).trim_end()));
    } else if let Some(top) = paths.first() {
        let header = ["PATH", "COUNT", "DOCUMENTS", "PER PARENT", "DISTINCT", "TYPES", "VALUES"].map(str::to_owned);
        let rows =
            Vec::from_iter([header.to_vec()].into_iter().chain(paths.iter().map(|path| row(path, top.depth, is_wide))));
        lines.push(format!("\n{}", table(&rows).trim_end()));
    }
    if paths.iter().any(|path| !path.estimated.is_empty()) {
        lines.push("\nFigures with ~ are estimates; all others are exact.".to_owned());
    }
    if is_by_name && !is_wide && !paths.is_empty() {
        lines.push(
            "\n-o wide shows all parents, attributes and children; --view paths and --path show the paths.".to_owned(),
        );
    }
    lines.join("\n")
}

/// Removes the paths below `depth`, and marks their parents. A path directly precedes those below it.
fn prune(paths: &mut Vec<PathDescription>, depth: u32) {
    for next in 1..paths.len() {
        paths[next - 1].truncated |= paths[next].depth > depth;
    }
    paths.retain(|path| path.depth <= depth);
}

pub(crate) async fn run(out: &Out, client: &Client, container: String, flags: DescribeFlags) -> Result<(), CliError> {
    let DescribeFlags { prefix, path, view, depth } = flags;
    // A program needs a shape that does not depend on the data.
    let view = match view.unwrap_or(if out.json() || depth.is_some() { View::Paths } else { View::Auto }) {
        View::Paths => DescriptionView::Paths,
        View::Names => DescriptionView::Names,
        View::Auto => DescriptionView::Auto,
    };
    let (prefix, path) = (prefix.unwrap_or_default(), path.unwrap_or_default());
    let request = DescribeContainerRequest { container, prefix, path: path.clone(), view: view.into() };
    let mut description = client.describe_container_with(request).await?;
    if description.paths.is_empty() && !path.is_empty() {
        out.note(&format!("note: no document has an element at {}", shown(&path)));
    }
    match depth {
        // An attribute is a part of its element's row.
        Some(depth) if description.view() == DescriptionView::Names => {
            description.paths.retain(|name| name.depth <= depth.saturating_add(name.attribute.into()));
        }
        Some(depth) => prune(&mut description.paths, depth),
        None => {}
    }
    if out.json() {
        return out.value("ContainerDescription", &description.to_json());
    }
    out.text(&format!("{}\n", text(&description, out.wide())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::v1::{HistogramBucket, ValueCount, ValueRange};

    fn counts(all: &[(&str, u64)]) -> Vec<ValueCount> {
        all.iter().map(|(value, count)| ValueCount { value: (*value).to_owned(), count: *count }).collect()
    }

    #[test]
    fn pruning_marks_the_paths_that_lose_their_children() {
        let mut paths = [1, 2, 3, 4, 2, 2, 3].map(|depth| PathDescription { depth, ..Default::default() }).to_vec();
        prune(&mut paths, 2);
        assert_eq!(Vec::from_iter(paths.iter().map(|path| path.truncated)), [false, true, false, true]);
    }

    #[test]
    fn the_table_marks_estimates_and_escapes_control_characters() {
        let histogram = [8, 0, 1].map(|count| HistogramBucket { count, ..HistogramBucket::default() }).to_vec();
        let mass = PathDescription {
            path: "/t:planet/mass".to_owned(),
            depth: 2,
            count: 10,
            documents: 9,
            max_per_parent: 2,
            types: counts(&[("integer", 9), ("empty", 1)]),
            distinct_values: 2,
            range: Some(ValueRange {
                r#type: "number".to_owned(),
                min: "1".to_owned(),
                max: "3".to_owned(),
                histogram,
            }),
            ..PathDescription::default()
        };
        let name = PathDescription {
            path: "/t:planet/@name".to_owned(),
            types: counts(&[("string", 10)]),
            values: counts(&[("a\n\u{1b}[2J", 4)]),
            range: None,
            estimated: vec!["distinctValues".to_owned(), "values".to_owned()],
            ..mass.clone()
        };
        let namespaces = [("t".to_owned(), "urn:t".to_owned())].into();
        let description =
            DescribeContainerResponse { documents: 9, namespaces, paths: vec![name, mass], ..Default::default() };
        let expected = r#"9 documents, 2 paths
declare namespace t = "urn:t";

PATH            COUNT  DOCUMENTS  PER PARENT  DISTINCT  TYPES               VALUES
t:planet/@name  10     9          0-2         ~2        string              a \u{1b}[2J (~4)
t:planet/mass   10     9          0-2         2         integer 9, empty 1  1 to 3 █·▁

Figures with ~ are estimates; all others are exact."#;
        assert_eq!(text(&description, false), expected);
        assert!(text(&description, true).contains("\n/t:planet/mass "));
    }
}
