using System.Text;
using System.Xml;
using System.Xml.Linq;

namespace PhoenixmlDb.Cluster;

/// <summary>Converts between XML text and LINQ to XML without changing whitespace or resolving entities.</summary>
internal static class XmlText
{
    private static readonly XmlReaderSettings Reading = new() { DtdProcessing = DtdProcessing.Ignore };

    // By default, the writer would turn every line break into that of the platform.
    private static readonly XmlWriterSettings Writing =
        new() { OmitXmlDeclaration = true, NewLineHandling = NewLineHandling.Entitize };

    public static XDocument Parse(string text)
    {
        using var reader = XmlReader.Create(new StringReader(text), Reading);
        return XDocument.Load(reader, LoadOptions.PreserveWhitespace);
    }

    public static string Write(XContainer xml)
    {
        var text = new StringBuilder();
        using (var writer = XmlWriter.Create(text, Writing))
        {
            xml.WriteTo(writer);
        }

        return text.ToString();
    }
}
