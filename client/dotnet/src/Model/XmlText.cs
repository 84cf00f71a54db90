using System.Text;
using System.Text.RegularExpressions;
using System.Xml;
using System.Xml.Linq;

namespace PhoenixmlDb.Cluster;

/// <summary>Converts between XML text and LINQ to XML without losing anything or loading external entities.</summary>
internal static partial class XmlText
{
    private const string CommentOrInstruction = @"<!--.*?-->|<\?.*?\?>";
    private const string Literal = "\"[^\"]*\"|'[^']*'";

    private static readonly XmlReaderSettings Reading = new() { DtdProcessing = DtdProcessing.Ignore };

    // By default, the writer would turn every line break into that of the platform.
    private static readonly XmlWriterSettings Writing = new()
    {
        OmitXmlDeclaration = true,
        NewLineHandling = NewLineHandling.Entitize,
        ConformanceLevel = ConformanceLevel.Fragment,
    };

    public static XDocument Parse(string text)
    {
        // The server has already applied the DTD, so the DOCTYPE is only copied. It is cut out, because the reader
        // fails to skip an internal subset with a quote or a bracket in a comment.
        Match prolog = Prolog().Match(text);
        Group doctype = prolog.Groups["doctype"];
        using var reader = XmlReader.Create(new StringReader(text.Remove(doctype.Index, doctype.Length)), Reading);
        XDocument document = XDocument.Load(reader, LoadOptions.PreserveWhitespace);
        if (prolog is { Success: true, Groups: var parts })
        {
            string? Identifier(string name) => parts[name].Success ? parts[name].Value[1..^1] : null;
            string? subset = parts["subset"].Success ? parts["subset"].Value : null;
            int nodesBefore = parts["node"].Captures.Count - (document.Declaration is null ? 0 : 1);
            document.Nodes().Where(node => node is not XText).ElementAt(nodesBefore).AddBeforeSelf(
                new XDocumentType(parts["name"].Value, Identifier("public"), Identifier("system"), subset));
        }

        return document;
    }

    public static string Write(XContainer xml)
    {
        RejectWhatTheWriterWouldChange(xml);
        if (xml is not XDocument document)
        {
            return WriteNode(xml);
        }

        bool standalone = document is { DocumentType: not null, Declaration.Standalone: "yes" };
        IEnumerable<string> nodes = document.Nodes().Where(node => node is not XText)
            .Select(node => node is XDocumentType type ? WriteDoctype(type) : WriteNode(node));
        return string.Concat(standalone ? nodes.Prepend("<?xml version=\"1.0\" standalone=\"yes\"?>") : nodes);
    }

    private static void RejectWhatTheWriterWouldChange(XContainer xml)
    {
        foreach (XNode node in xml.DescendantNodes())
        {
            if (node is XComment { Value: var text } && (text.Contains("--") || text.EndsWith('-')))
            {
                throw new ArgumentException("an XML comment cannot contain \"--\" or end with \"-\"; change it");
            }

            if (node is XProcessingInstruction instruction && instruction.Data.Contains("?>"))
            {
                throw new ArgumentException(
                    $"the processing instruction {instruction.Target} cannot contain \"?>\"; change it");
            }
        }
    }

    // XmlWriter would add an empty internal subset, and cannot write an identifier that contains a double quote.
    private static string WriteDoctype(XDocumentType type)
    {
        string system = type.SystemId?.Contains('"') == true ? $"'{type.SystemId}'" : $"\"{type.SystemId}\"";
        string identifiers = !string.IsNullOrEmpty(type.PublicId) ? $" PUBLIC \"{type.PublicId}\" {system}"
            : !string.IsNullOrEmpty(type.SystemId) ? $" SYSTEM {system}"
            : "";
        string subset = string.IsNullOrEmpty(type.InternalSubset) ? "" : $" [{type.InternalSubset}]";
        return $"<!DOCTYPE {type.Name}{identifiers}{subset}>";
    }

    private static string WriteNode(XNode node)
    {
        var builder = new StringBuilder();
        using (var writer = XmlWriter.Create(builder, Writing))
        {
            if (node is XElement { Parent: not null } element)
            {
                WriteWithInheritedNamespaces(element, writer);
            }
            else
            {
                node.WriteTo(writer);
            }
        }

        // A parser would turn a carriage return in a CDATA section into a line feed.
        string text = builder.ToString();
        return !text.Contains('\r') ? text : UnescapedSection().Replace(text, section =>
            section.Groups["cdata"].Success ? section.Value.Replace("\r", "]]>&#xD;<![CDATA[") : section.Value);
    }

    // WriteTo declares only the namespaces of names, but a QName in a value, as in xsi:type, can need any other.
    private static void WriteWithInheritedNamespaces(XElement element, XmlWriter writer)
    {
        XNamespace space = element.Name.Namespace;
        string prefix = space == element.GetDefaultNamespace() ? "" : element.GetPrefixOfNamespace(space) ?? "";
        writer.WriteStartElement(prefix, element.Name.LocalName, space.NamespaceName);
        IEnumerable<XAttribute> declarations = element.AncestorsAndSelf().Attributes()
            .Where(attribute => attribute.IsNamespaceDeclaration).DistinctBy(attribute => attribute.Name);
        foreach (XAttribute declaration in declarations)
        {
            if (declaration.Name.Namespace == XNamespace.Xmlns)
            {
                writer.WriteAttributeString("xmlns", declaration.Name.LocalName, null, declaration.Value);
            }
            else if (prefix.Length > 0)
            {
                writer.WriteAttributeString("xmlns", declaration.Value);
            }
        }

        foreach (XAttribute attribute in element.Attributes().Where(attribute => !attribute.IsNamespaceDeclaration))
        {
            XName name = attribute.Name;
            writer.WriteAttributeString(
                element.GetPrefixOfNamespace(name.Namespace), name.LocalName, name.NamespaceName, attribute.Value);
        }

        foreach (XNode child in element.Nodes())
        {
            child.WriteTo(writer);
        }

        writer.WriteEndElement();
    }

    [GeneratedRegex(
        $@"\A(?>(?:\s|(?<node>{CommentOrInstruction}))*)(?<doctype><!DOCTYPE\s+(?<name>[^\s\[>]+)\s*"
        + $@"(?:(?:SYSTEM|PUBLIC\s+(?<public>{Literal}))\s+(?<system>{Literal})\s*)?"
        + $@"(?:\[(?<subset>(?>(?:{CommentOrInstruction}|{Literal}|[^\]])*))\]\s*)?>)",
        RegexOptions.Singleline)]
    private static partial Regex Prolog();

    [GeneratedRegex($@"{CommentOrInstruction}|(?<cdata><!\[CDATA\[.*?\]\]>)", RegexOptions.Singleline)]
    private static partial Regex UnescapedSection();
}
