using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>The settings of a deployment.</summary>
public sealed record DeployOptions
{
    /// <summary>Names an application whose <c>application.json</c> has no name. It defaults to the folder's.</summary>
    public string? Name { get; init; }

    /// <summary>Only checks the application, and reports what would change.</summary>
    public bool DryRun { get; init; }
}

/// <summary>The outcome of deploying or removing an application.</summary>
/// <param name="Application">The name of the application.</param>
/// <param name="Path">The path below which it is served, such as <c>/app/shop</c>.</param>
/// <param name="Changes">What has changed, or in a dry run would change.</param>
/// <param name="Endpoints">The endpoints of the application.</param>
/// <param name="Warnings">Problems that did not prevent the deployment.</param>
/// <param name="Skipped">The paths in the folder that were not sent, in order, each with the reason.</param>
public sealed record DeploymentResult(
    string Application,
    string Path,
    IReadOnlyList<DeploymentChange> Changes,
    IReadOnlyList<EndpointInfo> Endpoints,
    IReadOnlyList<string> Warnings,
    IReadOnlyDictionary<string, string> Skipped)
{
    internal static DeploymentResult From(JsonElement json, IReadOnlyDictionary<string, string> skipped) => new(
        json.Text("application"),
        json.Text("path"),
        json.List("changes", DeploymentChange.From),
        json.List("endpoints", EndpointInfo.From),
        json.Texts("warnings"),
        skipped);
}

/// <summary>One change of a deployment.</summary>
/// <param name="Kind">What is changed, such as <c>container</c>, <c>index</c>, <c>module</c> or <c>static</c>.</param>
/// <param name="Name">Which one is changed.</param>
/// <param name="Action"><c>add</c>, <c>change</c> or <c>remove</c>.</param>
/// <param name="Before">In a dry run, the stored text of code or settings.</param>
/// <param name="After">In a dry run, their new text.</param>
public sealed record DeploymentChange(string Kind, string Name, string Action, string? Before, string? After)
{
    internal static DeploymentChange From(JsonElement json) => new(
        json.Text("kind"),
        json.Text("name"),
        json.Text("action"),
        json.Optional("before")?.GetString(),
        json.Optional("after")?.GetString());
}

/// <summary>A deployed application.</summary>
/// <param name="Name">The name of the application.</param>
/// <param name="Path">The path below which it is served, such as <c>/app/shop</c>.</param>
/// <param name="Version">The commit timestamp of its deployment.</param>
/// <param name="Modified">When it was deployed.</param>
/// <param name="Modules">The namespaces of its modules.</param>
/// <param name="Endpoints">The number of its endpoints.</param>
/// <param name="StaticFiles">The number of its static files.</param>
public sealed record DeployedApplication(
    string Name,
    string Path,
    ulong Version,
    DateTimeOffset Modified,
    IReadOnlyList<string> Modules,
    int Endpoints,
    int StaticFiles)
{
    internal static DeployedApplication From(JsonElement json) => new(
        json.Text("name"),
        json.Text("path"),
        json.Timestamp("version"),
        json.Time("modifiedMs"),
        json.Texts("modules"),
        json.GetProperty("endpoints").GetInt32(),
        json.GetProperty("staticFiles").GetInt32());
}

/// <summary>A stored query or a resource function that is served over HTTP.</summary>
/// <param name="Name">The name of the endpoint.</param>
/// <param name="Version">The version of its source.</param>
/// <param name="Path">The path at which it is served.</param>
/// <param name="Methods">The HTTP methods that it accepts.</param>
/// <param name="Parameters">The values that it takes from a request.</param>
public sealed record EndpointInfo(
    string Name, ulong Version, string Path, IReadOnlyList<string> Methods, IReadOnlyList<EndpointParameter> Parameters)
{
    /// <summary>The path template, such as <c>/app/orders/{$id}</c>.</summary>
    public string? Template { get; init; }

    /// <summary>The media type of its responses, if it declares one.</summary>
    public string? MediaType { get; init; }

    /// <summary>The application that it belongs to.</summary>
    public string? Application { get; init; }

    /// <summary>The namespace of the module of a resource function.</summary>
    public string? Module { get; init; }

    /// <summary>The role that it runs with, or null if it runs with the permissions of its caller.</summary>
    public string? Role { get; init; }

    /// <summary>Whether it can be called without credentials.</summary>
    public bool IsPublic { get; init; }

    /// <summary>Why it cannot run, or null if it can.</summary>
    public string? Error { get; init; }

    internal static EndpointInfo From(JsonElement json) => new(
        json.Text("name"),
        json.Timestamp("version"),
        json.Text("path"),
        json.Texts("methods"),
        json.List("parameters", EndpointParameter.From))
    {
        Template = json.NonEmptyText("template"),
        MediaType = json.NonEmptyText("mediaType"),
        Application = json.NonEmptyText("application"),
        Module = json.NonEmptyText("module"),
        Role = json.NonEmptyText("role"),
        IsPublic = json.Optional("public")?.GetBoolean() ?? false,
        Error = json.NonEmptyText("error"),
    };
}

/// <summary>A value that an endpoint takes from a request.</summary>
/// <param name="Name">The name in the request.</param>
/// <param name="Type">The declared sequence type.</param>
/// <param name="IsRequired">Whether a request must have it.</param>
/// <param name="Source">
/// <c>path</c>, <c>query</c>, <c>form</c>, <c>header</c>, <c>cookie</c> or <c>body</c>; null if it may be in the URL or
/// a form.
/// </param>
public sealed record EndpointParameter(string Name, string? Type, bool IsRequired, string? Source)
{
    internal static EndpointParameter From(JsonElement json) => new(
        json.Text("name"),
        json.NonEmptyText("type"),
        json.GetProperty("required").GetBoolean(),
        json.NonEmptyText("source"));
}

/// <summary>A stored library module, without its source.</summary>
/// <param name="Namespace">The namespace that queries import.</param>
/// <param name="Version">The commit timestamp.</param>
/// <param name="Modified">When it was stored.</param>
public sealed record ModuleInfo(string Namespace, ulong Version, DateTimeOffset Modified)
{
    internal static ModuleInfo From(JsonElement json) =>
        new(json.Text("namespace"), json.Timestamp("version"), json.Time("modifiedMs"));
}

/// <summary>The outcome of storing or deleting a module.</summary>
/// <param name="Existed">Whether a module with this namespace was stored before.</param>
/// <param name="BrokenEndpoints">The endpoints that worked before the change and no longer do.</param>
public sealed record ModuleChange(bool Existed, IReadOnlyList<EndpointInfo> BrokenEndpoints)
{
    internal static ModuleChange From(JsonElement json, bool existed) =>
        new(existed, json.Optional("brokenEndpoints") is null ? [] : json.List("brokenEndpoints", EndpointInfo.From));
}
