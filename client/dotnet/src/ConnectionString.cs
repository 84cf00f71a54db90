using System.Globalization;

namespace PhoenixmlDb.Cluster;

/// <summary>Parses connection strings. Errors never quote a part that could belong to a password.</summary>
internal static class ConnectionString
{
    private const string Keys = "Host, Port, Username, Password, ApiKey, UseTls, TlsCa, TlsCertificate, TlsKey, "
        + "TlsSkipVerify, AllowPlainPasswords";

    private const string QuotingHint = "put a value that contains a semicolon in double quotes";

    public static ClusterClientOptions Parse(string text)
    {
        ArgumentNullException.ThrowIfNull(text);
        if (Node.IsUrl(text) && !text.Contains('=', StringComparison.Ordinal))
        {
            return new ClusterClientOptions { Nodes = [text.Trim()] };
        }

        var options = new ClusterClientOptions();
        var hosts = new List<string>();
        int port = Node.DefaultPort;
        foreach (string setting in Settings(text))
        {
            if (setting.Split('=', 2, StringSplitOptions.TrimEntries) is not [string key, string quoted])
            {
                throw Invalid($"a setting has no value; expected KEY=VALUE, and {QuotingHint}");
            }

            string value = quoted.Trim('"').Trim();
            switch (key.Replace(" ", "", StringComparison.Ordinal).ToLowerInvariant())
            {
                case "host" or "hosts" or "server":
                    hosts.AddRange(
                        value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries));
                    break;
                case "port":
                    port = ushort.TryParse(value, CultureInfo.InvariantCulture, out ushort number) && number > 0
                        ? number
                        : throw Invalid("Port must be between 1 and 65535");
                    break;
                case string name:
                    options = Apply(options, name, key, value);
                    break;
            }
        }

        options = options with { Nodes = [.. hosts.Select(host => Node.WithPort(host, port))] };
        options.Validate();
        return options;
    }

    private static ClusterClientOptions Apply(ClusterClientOptions options, string name, string key, string value) =>
        name switch
        {
            "username" or "user" or "userid" => options with { Username = value },
            "password" or "pwd" => options with { Password = value },
            "apikey" => options with { ApiKey = value },
            "usetls" => options with { UseTls = Boolean(key, value) },
            "tlsca" => options with { TlsCa = value },
            "tlscertificate" => options with { TlsCertificate = value },
            "tlskey" => options with { TlsKey = value },
            "tlsskipverify" => options with { TlsSkipVerify = Boolean(key, value) },
            "allowplainpasswords" => options with { AllowPlainPasswords = Boolean(key, value) },
            _ when options.Password is not null =>
                throw Invalid($"unknown key after Password; {QuotingHint}; valid keys: {Keys}"),
            _ => throw Invalid($"unknown key \"{key}\"; valid keys: {Keys}"),
        };

    private static IEnumerable<string> Settings(string text)
    {
        bool isQuoted = false;
        int start = 0;
        for (int end = 0; end <= text.Length; end++)
        {
            if (end < text.Length && (text[end] != ';' || isQuoted))
            {
                isQuoted ^= text[end] == '"';
                continue;
            }

            if (!string.IsNullOrWhiteSpace(text[start..end]))
            {
                yield return text[start..end];
            }

            start = end + 1;
        }

        if (isQuoted)
        {
            throw Invalid("a double quote is not closed");
        }
    }

    private static bool Boolean(string key, string value) => value.ToLowerInvariant() switch
    {
        "true" or "yes" or "1" => true,
        "false" or "no" or "0" => false,
        _ => throw Invalid($"{key} must be true or false"),
    };

    private static ArgumentException Invalid(string rule) => new($"connection string: {rule}");
}
