namespace PhoenixmlDb.Cluster;

public sealed partial class PhoenixmlClusterClient
{
    /// <summary>Lists the paths of a container's documents, with their counts, types and values.</summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public Task<ContainerDescription> DescribeContainerAsync(
        string container, string? prefix = null, CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            new Request(HttpMethod.Get, $"{PathOf(container)}/structure").With("prefix", prefix),
            ContainerDescription.From,
            cancellationToken);
}
