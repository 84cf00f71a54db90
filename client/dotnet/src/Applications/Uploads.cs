namespace PhoenixmlDb.Cluster;

/// <summary>Decides which missing files each request of a deployment carries, and when to give up.</summary>
internal sealed class Uploads(IReadOnlyDictionary<string, ApplicationFile> files)
{
    /// <summary>The files that were sent and then no longer missing. Every round must add one.</summary>
    private readonly HashSet<string> _accepted = [];

    /// <summary>The files whose content the next request carries.</summary>
    public SortedSet<string> Round { get; } = new(StringComparer.Ordinal);

    public void Advance(IReadOnlyList<string> missing)
    {
        if (missing.FirstOrDefault(path => !files.ContainsKey(path)) is { } unknown)
        {
            throw Failure($"the server asks for {unknown}, which is not part of the application");
        }

        int acceptedBefore = _accepted.Count;
        _accepted.UnionWith(Round.Except(missing));
        if (Round.Count > 0 && _accepted.Count == acceptedBefore)
        {
            throw Failure($"the upload makes no progress at {Round.Min}");
        }

        // The server stores initial documents only all together, and may ask for them until the last request.
        Round.Clear();
        Round.UnionWith(missing.Where(path => files[path].Kind == FileKind.Data));
        long bytes = Round.Sum(path => files[path].Bytes);
        foreach ((int index, string path) in missing.Except(Round).Order(StringComparer.Ordinal).ToList().Index())
        {
            bytes += files[path].Bytes;
            if (index > 0 && bytes > Limits.DeployUploadBytes)
            {
                break;
            }

            Round.Add(path);
        }
    }

    private static PhoenixmlDbException Failure(string detail) => PhoenixmlDbException.From(
        new Problem("INTERNAL", detail, "deploy again; if this recurs, check the node's log"));
}
