using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

public sealed partial class PhoenixmlClusterClient
{
    /// <summary>Lists the deleted containers that can still be undeleted, oldest deletion first.</summary>
    public Task<IReadOnlyList<DeletedContainer>> ListDeletedContainersAsync(
        CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            new Request(HttpMethod.Get, "/v1/deleted-containers"),
            json => json.List("containers", DeletedContainer.From),
            cancellationToken);

    /// <summary>Brings back a deleted container, by default under its former name.</summary>
    /// <exception cref="ContainerNotFoundException">It is no longer retained.</exception>
    /// <exception cref="ContainerExistsException">The name is in use.</exception>
    public Task UndeleteContainerAsync(
        DeletedContainer deleted, string? newName = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(deleted);
        Request request = Write(HttpMethod.Post, $"/v1/deleted-containers/{deleted.Id}/undelete") with
        {
            Effect = Effect.ContainerWrite,
            Body = Body.Of(new JsonObject { ["name"] = Json.String(newName ?? deleted.Name) }),
        };
        return SendJsonAsync(request, json => json.Text("name"), cancellationToken);
    }

    /// <summary>
    /// Deletes a container unless it is already deleted, and permanently erases all deleted containers of its name.
    /// Returns whether this call deleted it.
    /// </summary>
    /// <exception cref="ContainerNotFoundException">Nothing has this name, and <c>ifExists</c> is false.</exception>
    public Task<bool> DeleteAndPurgeContainerAsync(
        string name, bool ifExists = false, CancellationToken cancellationToken = default) =>
        DeleteAsync(
            Write(HttpMethod.Delete, PathOf(name)).With("purge", "true") with { Effect = Effect.ContainerWrite },
            ifExists,
            cancellationToken);

    /// <summary>
    /// Deletes a document unless it is already deleted, and permanently erases its earlier versions. Returns whether
    /// this call deleted it.
    /// </summary>
    /// <exception cref="DocumentNotFoundException">It has no versions, and <c>IfExists</c> is not set.</exception>
    public Task<bool> DeleteAndPurgeDocumentAsync(
        string container, string name, DeleteOptions? options = null, CancellationToken cancellationToken = default)
    {
        Request request = Write(HttpMethod.Delete, container, "documents", name).IfVersion(options?.IfVersion);
        return DeleteAsync(request.With("purge", "true"), options is { IfExists: true }, cancellationToken);
    }
}
