using System.Collections;
using System.Globalization;
using System.Numerics;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Xml;
using System.Xml.Linq;

namespace PhoenixmlDb.Cluster;

/// <summary>Encodes .NET values as typed XQuery variables.</summary>
internal static class Variables
{
    public static JsonObject Encode(IEnumerable<KeyValuePair<string, object?>> variables) =>
        new(variables.Select(pair => KeyValuePair.Create(pair.Key.TrimStart('$'), Sequence(pair.Key, pair.Value))));

    private static JsonNode? Sequence(string name, object? value) => value switch
    {
        null => null,
        ReadOnlyMemory<float> numbers => Sequence(name, numbers.ToArray()),
        Memory<float> numbers => Sequence(name, numbers.ToArray()),
        IEnumerable items and not (string or byte[] or JsonNode or IDictionary) =>
            new JsonArray([.. items.OfType<object>().Select(item => Item(name, item))]),
        _ => Item(name, value),
    };

    private static JsonObject Item(string name, object value) => value switch
    {
        string or char or Guid or Enum or Uri => Typed("xs:string", value.ToString()!),
        bool boolean => Typed("xs:boolean", XmlConvert.ToString(boolean)),
        sbyte or byte or short or ushort or int or uint or long or ulong or BigInteger =>
            Typed("xs:integer", Invariant((IFormattable)value)),
        decimal number => Typed("xs:decimal", XmlConvert.ToString(number)),
        float number => Typed("xs:float", XmlConvert.ToString(number)),
        double number => Typed("xs:double", XmlConvert.ToString(number)),
        DateOnly date => Typed("xs:date", Invariant(date, "O")),
        TimeOnly time => Typed("xs:time", Invariant(time, "O")),
        DateTime or DateTimeOffset => Typed("xs:dateTime", Invariant((IFormattable)value, "O")),
        TimeSpan duration => Typed("xs:dayTimeDuration", XmlConvert.ToString(duration)),
        byte[] bytes => Typed("xs:base64Binary", Convert.ToBase64String(bytes)),
        XElement element => Typed("element()", XmlText.Write(element)),
        XDocument document => Typed("document-node()", XmlText.Write(document)),
        JsonNode json => Typed("json", json.ToJsonString()),
        JsonElement json => Typed("json", json.GetRawText()),
        _ => throw new ArgumentException(
            $"variable ${name}: {value.GetType().Name} has no XQuery equivalent; "
            + "pass a map or an array as JSON, with JsonSerializer.SerializeToNode"),
    };

    private static string Invariant(IFormattable value, string? format = null) =>
        value.ToString(format, CultureInfo.InvariantCulture);

    private static JsonObject Typed(string type, string value) =>
        new() { ["type"] = type, ["value"] = Json.String(value) };
}
