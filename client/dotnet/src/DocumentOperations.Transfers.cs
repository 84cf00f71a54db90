namespace PhoenixmlDb.Cluster;

public abstract partial class DocumentOperations
{
    /// <summary>Copies a document with its metadata, within its container or to another one.</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task CopyDocumentAsync(
        string container,
        string name,
        string newName,
        TransferOptions? options = null,
        CancellationToken cancellationToken = default) =>
        TransferAsync("copy", container, name, newName, options, cancellationToken);

    /// <summary>Moves or renames a document with its metadata, atomically.</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task MoveDocumentAsync(
        string container,
        string name,
        string newName,
        TransferOptions? options = null,
        CancellationToken cancellationToken = default) =>
        TransferAsync("move", container, name, newName, options, cancellationToken);

    /// <summary>A URI that cannot stand for another document: the server would decode a percent sign.</summary>
    private static string DocumentUri(string container, string name)
    {
        ArgumentException.ThrowIfNullOrEmpty(container);
        ArgumentException.ThrowIfNullOrEmpty(name);
        if (container.Contains('/', StringComparison.Ordinal))
        {
            throw new ArgumentException("a container name must not contain '/'", nameof(container));
        }

        return $"{container}/{name}".Replace("%", "%25", StringComparison.Ordinal);
    }

    private Task<QueryResult> TransferAsync(
        string function,
        string container,
        string name,
        string newName,
        TransferOptions? options,
        CancellationToken cancellationToken)
    {
        string query = "declare variable $from external; declare variable $to external; "
            + "declare variable $overwrite external; "
            + $"dbxml:{function}($from, $to, map {{ 'overwrite': $overwrite }})";
        var variables = new Dictionary<string, object?>
        {
            ["from"] = DocumentUri(container, name),
            ["to"] = DocumentUri(options?.ToContainer ?? container, newName),
            ["overwrite"] = options is { Overwrite: true },
        };
        return ExecuteAsync(query, new QueryOptions { Parameters = variables }, cancellationToken);
    }
}
