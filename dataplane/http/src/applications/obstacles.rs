//! The migration report: everything in the files of an application that has to change.

use super::folder::{CodeFile, Folder};
use crate::endpoints::annotations::{definition, is_resource_function};
use crate::endpoints::definition::Definition;
use crate::endpoints::source::Sources;
use crate::endpoints::unit::survey;
use crate::limits::{OBSTACLE_MESSAGE_BYTES_MAX, OBSTACLES_MAX, ROUTES_MAX};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::Obstacle;
use phoenixmldb_xquery::survey::{Finding, Survey};
use phoenixmldb_xquery::syntax::{locate, normalize_lines};
use std::sync::Arc;

const CONTROLLER: &str = "the URL rewriting of eXist-db is not supported; delete this file, declare routes with %rest:path, and move assets to static/";

fn with_help(problem: &Problem) -> String {
    let error = &problem.error;
    if error.help.is_empty() { error.message.clone() } else { format!("{}; {}", error.message, error.help) }
}

/// The resource functions so far, each with its file and line.
#[derive(Default)]
struct Routes(Vec<(Definition, String)>);

impl Routes {
    fn add(&mut self, new: Definition, place: String) -> Result<(), Problem> {
        let competes = |old: &Definition| {
            old.template.as_ref().zip(new.template.as_ref()).is_some_and(|(one, other)| one.is_same(other))
                && old.is_ambiguous_with(&new)
        };
        if let Some((_, other)) = self.0.iter().find(|(old, _)| competes(old)) {
            let problem = Problem::invalid(format!("the function at {other} answers the same requests"));
            return Err(problem.help("change one of the paths, or exclude one of the files"));
        }
        self.0.extend((self.0.len() < ROUTES_MAX).then_some((new, place)));
        Ok(())
    }
}

fn of_code(file: &CodeFile, folder: &Folder, sources: &Sources, routes: &mut Routes) -> Vec<Obstacle> {
    let text = normalize_lines(&file.source.text);
    let Survey { mut findings, interface } = survey(&text, sources);
    for function in interface.functions.iter().filter(|function| is_resource_function(function)).take(ROUTES_MAX) {
        let location = locate(&text, function.offset, None);
        let defined = definition(function, &interface, &Arc::default(), &folder.settings);
        if let Err(problem) = defined.and_then(|new| routes.add(new, format!("{}:{}", file.path, location.line))) {
            findings.push(Finding { location, message: with_help(&problem), is_warning: false });
        }
    }
    // None of a controller's code is of use here, so its errors would only hide the others.
    if matches!(file.path.rsplit('/').next(), Some("controller.xq" | "controller.xql")) && text.contains("exist") {
        let is_warning = findings.iter().all(|finding| finding.is_warning);
        return vec![Obstacle {
            file: file.path.clone(),
            message: CONTROLLER.to_owned(),
            is_warning,
            ..Obstacle::default()
        }];
    }
    let placed = findings.into_iter().map(|Finding { location, message, is_warning }| Obstacle {
        file: file.path.clone(),
        line: location.line,
        column: location.column,
        message,
        is_warning,
    });
    placed.collect()
}

/// `stored` is the code of the cluster, which the application may import.
pub(super) fn obstacles(folder: &Folder, stored: &Sources) -> Vec<Obstacle> {
    let mut sources = stored.clone();
    sources.extend(folder.code.iter().map(|(id, file)| (id.clone(), Arc::new(file.source.clone()))));
    // The surveys repeat the syntax errors.
    let of_files = folder.faults.iter().filter(|fault| fault.error.get("xquery_code").is_none()).map(|fault| {
        let file = fault.error.get("file").unwrap_or_default().to_owned();
        let message = with_help(fault).trim_start_matches(&format!("{}: ", file.escape_debug())).to_owned();
        Obstacle { file, message, ..Obstacle::default() }
    });
    let mut routes = Routes::default();
    let in_code =
        folder.code.values().chain(&folder.unnamed).flat_map(|file| of_code(file, folder, &sources, &mut routes));
    let mut obstacles: Vec<Obstacle> = of_files.chain(in_code).take(OBSTACLES_MAX).collect();
    obstacles.sort_by(|one, other| (&one.file, one.line, one.column).cmp(&(&other.file, other.line, other.column)));
    for Obstacle { message, .. } in &mut obstacles {
        message.truncate(message.floor_char_boundary(OBSTACLE_MESSAGE_BYTES_MAX));
    }
    if let Some(last) = obstacles.get_mut(OBSTACLES_MAX - 1) {
        last.message += "; further obstacles are not listed";
    }
    obstacles
}
