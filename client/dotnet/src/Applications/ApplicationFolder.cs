using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

internal enum FileKind
{
    Code,
    Static,
    Data,
}

internal sealed record ApplicationFile(FileKind Kind, string Location, long Bytes)
{
    // .NET cannot tell an empty file from a named pipe, which would block when it is opened.
    public byte[] Read() => Bytes == 0 ? [] : File.ReadAllBytes(Location);
}

/// <summary>
/// The code of an application in memory, and the hashes of its other files. The folder is read by the same rules as in
/// <c>phoenixmldb-cluster deploy</c>. The constructor and <see cref="ToBody"/> block.
/// </summary>
internal sealed class ApplicationFolder
{
    private const string Manifest = "application.json";

    private static readonly string[] CodeExtensions = [".xqm", ".xq", ".xql", ".xqy", ".xquery"];

    private readonly string _root;
    private readonly Dictionary<string, byte[]> _code = [];
    private readonly Dictionary<string, string> _hashes = [];

    public ApplicationFolder(string folder, string? name, CancellationToken cancellationToken)
    {
        _root = RealPath.Of(folder) ?? throw new DirectoryNotFoundException($"the folder {folder} does not exist");
        List(cancellationToken);
        if (Files.Count == 0)
        {
            throw new ArgumentException(
                $"{folder} has no {Manifest}, XQuery files, static/ or data/; "
                + "pass the folder that contains the application");
        }

        CheckSizes();
        foreach ((string path, ApplicationFile file) in Files)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (file.Kind == FileKind.Code)
            {
                _code[path] = file.Read();
            }
            else
            {
                _hashes[path] = HashOf(file.Read());
            }
        }

        string? declared = Setting("name");
        // The manifest's name takes precedence, so the call would replace an application that was not meant.
        if (name is not null && declared is not null && name != declared)
        {
            throw new ArgumentException(
                $"the name is \"{name}\", but {Manifest} has the name \"{declared}\"; "
                + "omit the option, or remove the name from the file");
        }

        string last = Path.GetFileName(Path.TrimEndingDirectorySeparator(folder));
        Name = declared ?? name ?? (last is "" or "." or ".." ? Path.GetFileName(_root) : last);
    }

    public string Name { get; }

    public SortedDictionary<string, ApplicationFile> Files { get; } = new(StringComparer.Ordinal);

    public SortedDictionary<string, string> Skipped { get; } = new(StringComparer.Ordinal);

    /// <summary>Returns a request with all code, and with the content of the given files.</summary>
    public Body ToBody(IReadOnlySet<string> uploads)
    {
        return Body.Of(new JsonObject { ["files"] = new JsonArray([.. Files.Keys.Select(Entry)]) });

        JsonNode Entry(string path)
        {
            byte[]? content = _code.GetValueOrDefault(path) ?? (uploads.Contains(path) ? ReadAgain(path) : null);
            return content is null
                ? new JsonObject { ["path"] = Json.String(path), ["sha256"] = _hashes[path] }
                : new JsonObject { ["path"] = Json.String(path), ["base64"] = Convert.ToBase64String(content) };
        }
    }

    private static FileKind? KindOf(string path) =>
        path.StartsWith("static/", StringComparison.Ordinal) ? FileKind.Static
        : path.StartsWith("data/", StringComparison.Ordinal) ? FileKind.Data
        : path == Manifest || CodeExtensions.Contains(Path.GetExtension(path)) ? FileKind.Code
        : null;

    private static string HashOf(byte[] content) => Convert.ToHexStringLower(SHA256.HashData(content));

    private void List(CancellationToken cancellationToken)
    {
        // Code in the BaseX dialect can read any file of its folder.
        FileKind? otherFiles = Setting("dialect") == "basex" ? FileKind.Static : null;
        var folders = new Stack<string>([_root]);
        int entries = 0;
        while (folders.TryPop(out string? folder))
        {
            foreach (FileSystemInfo entry in new DirectoryInfo(folder).EnumerateFileSystemInfos())
            {
                cancellationToken.ThrowIfCancellationRequested();
                if (++entries > Limits.ApplicationEntriesMax)
                {
                    throw new ArgumentException(
                        $"the folder has more than {Limits.ApplicationEntriesMax} files and subfolders; "
                        + "move what is not part of the application elsewhere");
                }

                string path = Relative(entry.FullName);
                if (entry.Name.StartsWith('.'))
                {
                    Skipped[path] = "hidden";
                }
                else if ((entry.LinkTarget is null ? entry : VisibleFile(entry.FullName)) is not { } target)
                {
                    Skipped[path] = "symbolic link that does not lead to a visible file in the folder";
                }
                else if (target is not FileInfo file)
                {
                    folders.Push(target.FullName);
                }
                else if ((KindOf(path) ?? otherFiles) is { } kind)
                {
                    Files[path] = new ApplicationFile(kind, file.FullName, file.Length);
                }
                else
                {
                    Skipped[path] = "not XQuery, and outside static/ and data/";
                }
            }
        }
    }

    private string Relative(string path) => Path.GetRelativePath(_root, path).Replace(Path.DirectorySeparatorChar, '/');

    /// <summary>Following any other link could publish a hidden or foreign file, or loop.</summary>
    private FileInfo? VisibleFile(string link)
    {
        if (RealPath.Of(link) is not { } target || !File.Exists(target))
        {
            return null;
        }

        // A path outside the folder begins with "..", or is on another drive.
        string path = Relative(target);
        return Path.IsPathRooted(path) || path.Split('/').Any(part => part.StartsWith('.')) ? null : new(target);
    }

    private string? Setting(string member)
    {
        if (VisibleFile(Path.Join(_root, Manifest)) is not { Length: > 0 and <= Limits.CodeBytesMax } manifest)
        {
            return null;
        }

        try
        {
            return JsonElement.Parse(File.ReadAllText(manifest.FullName)).NonEmptyText(member);
        }
        catch (Exception error) when (Json.IsMalformed(error))
        {
            // The server explains what is wrong with an invalid manifest.
            return null;
        }
    }

    private void CheckSizes()
    {
        Check("data/", Total(FileKind.Data), Limits.DataBytesMax, "load the documents with PutDocumentsAsync");
        Check("the code", Total(FileKind.Code), Limits.CodeBytesMax, "move data from the code into documents");
        foreach ((string path, ApplicationFile file) in Files)
        {
            Check(path, file.Bytes, Limits.StaticFileBytesMax, "store it as a binary document instead");
        }

        long Total(FileKind kind) => Files.Values.Where(file => file.Kind == kind).Sum(file => file.Bytes);

        static void Check(string what, long bytes, int bytesMax, string advice)
        {
            if (bytes > bytesMax)
            {
                throw new ArgumentException($"{what} exceeds the limit of {bytesMax >> 20} MiB; {advice}");
            }
        }
    }

    private byte[] ReadAgain(string path)
    {
        byte[] content = Files[path].Read();
        return HashOf(content) == _hashes[path]
            ? content
            : throw new IOException($"{path} changed during the deployment; deploy again");
    }
}
