using System.Xml.Linq;

/// <summary>Trees that no file produces.</summary>
internal static class SourceTests
{
    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task TreesAreStoredExactlyOrRejected()
    {
        await Client.CreateContainerAsync("trees");
        const string doctype = "<!DOCTYPE a SYSTEM 'a\".dtd' [<!ENTITY % more SYSTEM 'missing.ent'> %more;]>";
        await Client.PutDocumentAsync("trees", "a", $"{doctype}<a/>");
        XDocument read = (await Client.GetDocumentAsync("trees", "a")).AsXDocument();
        Equal($"{doctype}<a/>", (await StoreAsync(read)).Content);

        Equal("a\r\n]]>", (await StoreAsync(new XElement("a", new XCData("a\r\n]]>")))).AsXDocument().Root!.Value);

        XElement child = XElement.Parse("<a xmlns='urn:a' xmlns:p='urn:p'><p:b/></a>").Elements().Single();
        child.Add(new XElement("plain"));
        Equal("plain", (await StoreAsync(child)).AsXDocument().Root!.Elements().Single().Name);

        string deep = string.Concat(Enumerable.Repeat("<a>", 9000).Concat(Enumerable.Repeat("</a>", 9000)));
        Equal(9000, (await StoreAsync(XElement.Parse(deep))).AsXDocument().Descendants().Count());

        await ThrowsAsync<ArgumentException>(() => StoreAsync(new XElement("a", new XComment("a--b"))));
        await ThrowsAsync<ArgumentException>(
            () => StoreAsync(new XElement("a", new XProcessingInstruction("p", "a?>b"))));
    }

    private static async Task<Document> StoreAsync(XContainer xml)
    {
        await Client.PutDocumentAsync("trees", "stored", xml);
        return await Client.GetDocumentAsync("trees", "stored");
    }
}
