using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>A label restricts a document to the users whose grants name it.</summary>
public static class Labels
{
    /// <summary>In place of a label, removes the document's label.</summary>
    public const string None = "-";

    internal const string MetadataKey = "dbxml:label";

    /// <summary>An empty string may come from an unset variable, and must not publish a document.</summary>
    internal static string? Checked(string? label) => label is "" || label.AsSpan().ContainsAnyExceptInRange('!', '~')
        ? throw new ArgumentException($"\"{label}\" is not a label; to remove one, pass Labels.None", nameof(label))
        : label;

    /// <summary>Returns a label as JSON bodies have it.</summary>
    internal static string? Member(string? label) => label is None ? "" : Checked(label);
}

/// <summary>Who wrote a version. Only users with the put or the monitor permission see authors.</summary>
/// <param name="Id">The name of a user, or <c>PROVIDER:SUBJECT</c>.</param>
/// <param name="Name">The display name from the identity provider, or null.</param>
public sealed record Author(string Id, string? Name)
{
    internal static Author? Of(JsonElement version) =>
        version.Optional("author") is { } author ? new(author.Text("id"), author.NonEmptyText("name")) : null;
}

/// <summary>The user that the cluster takes a client for.</summary>
/// <param name="User">The name of a user, or <c>PROVIDER:SUBJECT</c>; null without credentials.</param>
/// <param name="Name">The display name from the identity provider, or null.</param>
/// <param name="Groups">The groups in the token that have roles.</param>
/// <param name="Roles">The user's roles.</param>
/// <param name="Grants">The combined grants of these roles.</param>
public sealed record Caller(
    string? User, string? Name, IReadOnlyList<string> Groups, IReadOnlyList<string> Roles, IReadOnlyList<string> Grants)
{
    internal static Caller From(JsonElement json) => new(
        json.NonEmptyText("user"),
        json.NonEmptyText("name"),
        json.Optional("groups") is null ? [] : json.Texts("groups"),
        json.Texts("roles"),
        json.Texts("grants"));
}
