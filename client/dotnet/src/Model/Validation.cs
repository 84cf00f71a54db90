using System.Text.Json;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

/// <summary>What happens to a write that violates a schema.</summary>
public enum ValidationMode
{
    /// <summary>It throws <see cref="SchemaViolationException"/>.</summary>
    Strict,

    /// <summary>It is stored, and its result has warnings.</summary>
    Warn,
}

/// <summary>
/// The schemas and default namespaces of a container. A schema is a stored document, named as <c>container/name</c>.
/// In a change, null keeps a value, and an empty string removes it.
/// </summary>
public record ContainerRules
{
    /// <summary>The XML Schema.</summary>
    public string? XmlSchema { get; init; }

    /// <summary>The JSON Schema.</summary>
    public string? JsonSchema { get; init; }

    /// <summary>The Schematron schema.</summary>
    public string? Schematron { get; init; }

    /// <summary>The Schematron phase, unless it is the default one.</summary>
    public string? SchematronPhase { get; init; }

    /// <summary>Checks to leave out: <c>missing-id</c>, <c>duplicate-id</c> or <c>embedded-rules</c>.</summary>
    public IReadOnlyList<string>? IgnoredChecks { get; init; }

    /// <summary>The mode of all schemas. It is strict at first.</summary>
    public ValidationMode? ValidationMode { get; init; }

    /// <summary>URIs by prefix, for queries and indexes. The empty prefix is the default element namespace.</summary>
    public IReadOnlyDictionary<string, string>? DefaultNamespaces { get; init; }

    internal static ContainerRules From(JsonElement json) => new()
    {
        XmlSchema = json.Optional("xmlSchema")?.GetString(),
        JsonSchema = json.Optional("jsonSchema")?.GetString(),
        Schematron = json.Optional("schematron")?.GetString(),
        SchematronPhase = json.Optional("schematronPhase")?.GetString(),
        IgnoredChecks = json.Optional("ignoredChecks")?.EnumerateArray().Select(name => name.GetString()!).ToArray(),
        ValidationMode =
            Enum.TryParse(json.Optional("validationMode")?.GetString(), true, out ValidationMode mode) ? mode : null,
        DefaultNamespaces = json.Optional("namespaces")?.Strings(),
    };

    internal JsonObject AddRulesTo(JsonObject json)
    {
        json["xmlSchema"] = Json.String(XmlSchema);
        json["jsonSchema"] = Json.String(JsonSchema);
        json["schematron"] = Json.String(Schematron);
        json["schematronPhase"] = Json.String(SchematronPhase);
        json["ignoredChecks"] =
            IgnoredChecks is null ? null : new JsonArray(IgnoredChecks.Select(Json.String).ToArray());
        json["validationMode"] = ValidationMode is { } mode ? JsonNamingPolicy.CamelCase.ConvertName($"{mode}") : null;
        json["namespaces"] = DefaultNamespaces is null ? null : Json.Object(DefaultNamespaces!);
        return json;
    }
}

/// <summary>One place where a document does not satisfy a schema.</summary>
/// <param name="Document">The document, as <c>container/name</c>.</param>
/// <param name="Path">The path of a node; for JSON Schema, a JSON Pointer.</param>
/// <param name="Line">The line in the text that was put, if it is known.</param>
/// <param name="Code">The name of the rule in its schema language.</param>
/// <param name="Reason">What is wrong.</param>
public sealed record SchemaViolation(string Document, string Path, int? Line, string Code, string Reason)
{
    // The shared empty array keeps records without violations equal.
    internal static IReadOnlyList<SchemaViolation> ListOf(JsonElement json, string name) =>
        json.Optional(name) is null ? [] : json.List(name, From);

    private static SchemaViolation From(JsonElement json) => new(
        json.Text("document"),
        json.Text("path"),
        json.Optional("line")?.GetInt32(),
        json.Text("code"),
        json.Text("reason"));
}

/// <summary>The findings in one stored document.</summary>
/// <param name="Name">The name of the document.</param>
/// <param name="Violations">The first 20 violations; none if the document is valid.</param>
/// <param name="Truncated">Whether there are further violations.</param>
/// <param name="Warnings">Schematron findings that leave the document valid.</param>
public sealed record ValidationReport(
    string Name, IReadOnlyList<SchemaViolation> Violations, bool Truncated, IReadOnlyList<SchemaViolation> Warnings)
{
    internal static ValidationReport From(JsonElement json) => new(
        json.Text("name"),
        SchemaViolation.ListOf(json, "violations"),
        json.GetProperty("truncated").GetBoolean(),
        SchemaViolation.ListOf(json, "warnings"));
}
