namespace PhoenixmlDb.Cluster;

public sealed partial class PhoenixmlClusterClient
{
    /// <summary>Lists the paths of a container's documents, with their counts, types and values.</summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public Task<ContainerDescription> DescribeContainerAsync(
        string container, string? prefix = null, CancellationToken cancellationToken = default) =>
        DescribeContainerAsync(container, DescriptionView.Paths, prefix, null, cancellationToken);

    /// <summary>Describes a container's documents by path or by element name.</summary>
    /// <param name="container">The name of the container.</param>
    /// <param name="view">What the entries stand for.</param>
    /// <param name="prefix">Describes only the documents whose names start with this.</param>
    /// <param name="path">Describes only this element and what is below it, such as <c>/article/front</c>.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public Task<ContainerDescription> DescribeContainerAsync(
        string container,
        DescriptionView view,
        string? prefix = null,
        string? path = null,
        CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            new Request(HttpMethod.Get, $"{PathOf(container)}/structure")
                .With("prefix", prefix)
                .With("path", path)
                // A server of 0.6.0 rejects this parameter.
                .With("view", view == DescriptionView.Paths ? null : view.ToString().ToLowerInvariant()),
            ContainerDescription.From,
            cancellationToken);
}
