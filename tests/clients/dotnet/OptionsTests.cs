/// <summary>Options and connection strings. No client in here makes a request.</summary>
internal static class OptionsTests
{
    public static void AConnectionStringIsReadAsPeopleWriteIt()
    {
        var options = ClusterClientOptions.Parse(
            " server = a, b:6000,[::1] ; port=7000;Use TLS=True;User ID=anna;Password=\"one;two = 3\";\r\n");
        Equal("a:7000 b:6000 [::1]:7000", string.Join(' ', options.Nodes));
        Equal(true, options.UseTls);
        Equal("anna", options.Username);
        Equal("one;two = 3", options.Password);
    }

    public static void AUrlUsesTheDefaultPortOfItsScheme()
    {
        using var bare = new PhoenixmlClusterClient("https://db.invalid/prefix/");
        using var keyed = new PhoenixmlClusterClient("Host=https://db.invalid,other.invalid;ApiKey=k");
        Equal("db.invalid:443", bare.Nodes.Single());
        Equal("db.invalid:443 other.invalid:5432", string.Join(' ', keyed.Nodes));
    }

    public static void AnInvalidConnectionStringNamesTheCause()
    {
        var causes = new Dictionary<string, string>
        {
            [""] = "no nodes specified",
            ["Host"] = "a setting has no value",
            ["Host=a;Username=anna"] = "must be used together",
            ["Host=a;Port=0"] = "Port must be between 1 and 65535",
            ["Host=a:99999"] = "the port must be between 1 and 65535",
            ["Host=::1"] = "needs brackets",
            ["Host=ftp://a"] = "neither host:port nor an HTTP URL",
            ["Host=http://a;UseTls=true"] = "use https",
            ["Host=a;UseTls=maybe"] = "UseTls must be true or false",
            ["Host=a;Database=b"] = "unknown key \"Database\"; valid keys: Host, Port",
            ["Host=a;TlsCa=missing.crt"] = "TlsCa: cannot use the file \"missing.crt\"",
            ["Host=a;TlsKey=client.key"] = "TlsCertificate and TlsKey must be used together",
        };
        foreach ((string text, string cause) in causes)
        {
            Contains(cause, Throws<ArgumentException>(() => new PhoenixmlClusterClient(text)).Message);
        }
    }

    public static void SecretsAppearNeitherInOptionsNorInErrors()
    {
        Equal("Host=a:5432", ClusterClientOptions.Parse("Host=a;Username=anna;Password=secret").ToString());
        string[] invalid =
        [
            "Host=a;Username=anna;Password=my;secret",
            "Host=a;Username=anna;Password=my;secret=1",
            "Host=a;Username=anna;Password=\"secret",
            "Host=a;ApiKey=secret\nkey",
            "https://anna:secret@a",
        ];
        foreach (string text in invalid)
        {
            Check(!Throws<ArgumentException>(() => new PhoenixmlClusterClient(text)).ToString().Contains("secret"));
        }
    }
}
