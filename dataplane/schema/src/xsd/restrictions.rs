//! Compiles a schema without requiring that each restricted content model is provably a subset of its base.
//!
//! The library's proof gives local elements the types of their neighbors once a reference precedes them, and so refuses
//! standards such as NeTEx. Validation does not depend on the proof, because a restriction spells out its whole content model.

use crate::element::Element;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use xsd_schema::SchemaSet;
use xsd_schema::error::SchemaResult;
use xsd_schema::parser::frames::{
    ComplexContentResult, DerivationMethod, ParticleResult, ParticleTerm, TypeFrameResult,
};
use xsd_schema::parser::resolver::{SchemaLoader, SchemaResolver, fixup_composition_edges, resolve_all_directives};
use xsd_schema::pipeline::{parse_schema_only, process_loaded_schemas};
use xsd_schema::schema::dependencies::build_dependency_graph;
use xsd_schema::schema::derivation::validate_all_derivations;
use xsd_schema::schema::model::RegexCompat;

/// The code of the error for a failed proof.
pub(super) const UNPROVEN: &str = "derivation-ok-restriction";

/// Whether a schema document has a content model that the proof misreads.
pub(super) fn defeats_proof(root: &Element) -> bool {
    let mut definitions =
        root.subtree().filter(|each| matches!(each.name_in(SCHEMA_NAMESPACE), "complexType" | "group"));
    definitions.any(|definition| has_local_after_reference(&definition, &mut false))
}

fn has_local_after_reference(parent: &Element, has_reference: &mut bool) -> bool {
    parent.children().any(|child| match child.name_in(SCHEMA_NAMESPACE) {
        "element" if child.attribute("ref").is_some() => {
            *has_reference = true;
            false
        }
        "element" => *has_reference,
        "annotation" => false,
        _ => has_local_after_reference(&child, has_reference),
    })
}

/// For a schema that has failed with [`UNPROVEN`], whose documents and directives are therefore known to be correct.
pub(super) fn compile_unproven(loader: Box<dyn SchemaLoader>, main: &str) -> SchemaResult<SchemaSet> {
    let mut set = load(loader, main)?;
    let arenas = set.arenas.entries_mut();
    arenas.complex_types.values_mut().for_each(|each| hide(&mut each.derivation_method, &mut each.content));
    arenas.elements.values_mut().for_each(|each| hide_in_type(each.inline_type.as_deref_mut()));
    arenas.model_groups.values_mut().flat_map(|group| &mut group.particles).for_each(hide_in_particle);
    process_loaded_schemas(&mut set)?;
    check_without_particles(&mut set)?;
    Ok(set)
}

/// The library's builder gives no access to the components between loading and checking them.
fn load(loader: Box<dyn SchemaLoader>, main: &str) -> SchemaResult<SchemaSet> {
    let mut set = SchemaSet::new();
    set.set_regex_compatibility(RegexCompat::LenientMs);
    let first = parse_schema_only(loader.load(main)?.as_bytes(), main, &mut set)?;
    set.mark_loaded(main.to_owned(), first);
    let mut resolver = SchemaResolver::with_loader(loader);
    resolver.catalog_mut().add_xml_catalog();
    let mut waiting = vec![first];
    while let Some(document) = waiting.pop() {
        waiting.extend(resolve_all_directives(document, &mut resolver, &mut set).loaded.into_iter().rev());
    }
    fixup_composition_edges(&mut set);
    Ok(set)
}

/// The library treats a type without a method as a restriction, but does not check it.
fn hide(method: &mut Option<DerivationMethod>, content: &mut ComplexContentResult) {
    if let ComplexContentResult::Complex(content) = content {
        method.take_if(|method| *method == DerivationMethod::Restriction);
        content.particle.iter_mut().for_each(hide_in_particle);
    }
}

fn hide_in_type(anonymous: Option<&mut TypeFrameResult>) {
    if let Some(TypeFrameResult::Complex(anonymous)) = anonymous {
        hide(&mut anonymous.derivation_method, &mut anonymous.content);
    }
}

fn hide_in_particle(particle: &mut ParticleResult) {
    match &mut particle.term {
        ParticleTerm::Element(element) => hide_in_type(element.inline_type.as_deref_mut()),
        ParticleTerm::Group(group) => group.particles.iter_mut().for_each(hide_in_particle),
        ParticleTerm::Any(_) => {}
    }
}

/// Undoes [`hide`], and applies the other rules for restrictions, such as those for attributes and `final`.
fn check_without_particles(set: &mut SchemaSet) -> SchemaResult<()> {
    let mut particles = Vec::new();
    for (key, each) in &mut set.arenas.entries_mut().complex_types {
        if let ComplexContentResult::Complex(content) = &mut each.content {
            each.derivation_method = each.derivation_method.or(each.base_type.as_ref().map(|_| content.derivation));
            particles.push((key, content.particle.take()));
        }
    }
    validate_all_derivations(set, &build_dependency_graph(set)?.0)?;
    let types = &mut set.arenas.entries_mut().complex_types;
    for (key, particle) in particles {
        if let ComplexContentResult::Complex(content) = &mut types[key].content {
            content.particle = particle;
        }
    }
    Ok(())
}
