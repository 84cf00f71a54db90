namespace PhoenixmlDb.Cluster;

/// <summary>Resolves every symbolic link in a path. .NET resolves only a link that is the last part.</summary>
internal static class RealPath
{
    /// <summary>Returns null if the path leads to nothing, or its links form a loop.</summary>
    public static string? Of(string path)
    {
        var pending = new Stack<string>();
        string current = "";
        Enter(Path.IsPathRooted(path) ? path : Path.Join(Environment.CurrentDirectory, path));
        int links = 0;
        while (pending.TryPop(out string? part))
        {
            // The current path has no links, so ".." can be removed from the text.
            var next = new FileInfo(Path.GetFullPath(Path.Join(current, part)));
            if (next.LinkTarget is { } target)
            {
                if (++links > Limits.SymbolicLinksMax)
                {
                    return null;
                }

                Enter(target);
            }
            else if (Path.Exists(next.FullName))
            {
                current = next.FullName;
            }
            else
            {
                return null;
            }
        }

        return current;

        void Enter(string text)
        {
            string root = Path.GetPathRoot(text) ?? "";
            current = root.Length > 0 ? root : current;
            string[] parts = text[root.Length..].Split(
                [Path.DirectorySeparatorChar, Path.AltDirectorySeparatorChar], StringSplitOptions.RemoveEmptyEntries);
            foreach (string name in Enumerable.Reverse(parts))
            {
                pending.Push(name);
            }
        }
    }
}
