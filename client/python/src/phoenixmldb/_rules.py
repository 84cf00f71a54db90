"""The schemas and default namespaces of a container, as arguments."""

from collections.abc import Mapping
from typing import Literal, TypedDict


class ContainerRules(TypedDict, total=False):
    """A schema is a stored document, named as ``container/name``. None removes a value; an omitted one is kept."""

    xml_schema: str | None
    json_schema: str | None
    schematron: str | None
    schematron_phase: str | None
    ignored_checks: list[str] | None
    """Checks to leave out: ``missing-id``, ``duplicate-id`` or ``embedded-rules``."""
    validation_mode: Literal["strict", "warn"]
    namespaces: Mapping[str, str | None] | None
    """URIs by prefix, for queries and index definitions. The empty prefix is the default element namespace."""


_MEMBERS = {
    "xml_schema": "xmlSchema",
    "json_schema": "jsonSchema",
    "schematron": "schematron",
    "schematron_phase": "schematronPhase",
    "ignored_checks": "ignoredChecks",
    "validation_mode": "validationMode",
    "namespaces": "namespaces",
}


def rule_members(rules: ContainerRules) -> dict[str, object]:
    if unknown := rules.keys() - _MEMBERS.keys():
        raise TypeError(f"unexpected keyword argument {min(unknown)!r}")
    return {_MEMBERS[name]: dict(value) if isinstance(value, Mapping) else value for name, value in rules.items()}
