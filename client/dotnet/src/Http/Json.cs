using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

/// <summary>Reads and writes the JSON of the HTTP API without reflection.</summary>
internal static class Json
{
    public const string UsesReflection = "Deserializing JSON into an arbitrary type uses reflection.";

    public static readonly JsonDocumentOptions Reading = new() { MaxDepth = Limits.JsonDepthMax };

    // The default encoder would write six bytes for every angle bracket.
    private static readonly JsonWriterOptions Writing = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Throws on an unpaired surrogate, which the default encoding would silently replace.</summary>
    public static readonly UTF8Encoding StrictUtf8 = new(false, throwOnInvalidBytes: true);

    public static JsonElement? Optional(this JsonElement json, string name) =>
        json.TryGetProperty(name, out JsonElement value) && value.ValueKind != JsonValueKind.Null ? value : null;

    public static string Text(this JsonElement json, string name) =>
        json.GetProperty(name).GetString() ?? throw new JsonException($"{name} is null");

    /// <summary>For a member that the API leaves empty if it has no value.</summary>
    public static string? NonEmptyText(this JsonElement json, string name) =>
        json.Optional(name)?.GetString() is [_, ..] text ? text : null;

    public static IReadOnlyList<string> Texts(this JsonElement json, string name) =>
        json.List(name, item => item.GetString() ?? throw new JsonException($"{name} contains null"));

    public static ulong Timestamp(this JsonElement json, string name) =>
        ulong.Parse(json.Text(name), CultureInfo.InvariantCulture);

    public static DateTimeOffset Time(this JsonElement json, string name) =>
        DateTimeOffset.FromUnixTimeMilliseconds(json.GetProperty(name).GetInt64());

    public static TimeSpan? Duration(this JsonElement json, string name) =>
        json.Optional(name) is { } ms ? TimeSpan.FromMilliseconds(ms.GetInt64()) : null;

    public static IReadOnlyList<T> List<T>(this JsonElement json, string name, Func<JsonElement, T> read) =>
        [.. json.GetProperty(name).EnumerateArray().Select(read)];

    public static IReadOnlyDictionary<string, string> Strings(this JsonElement json) =>
        json.EnumerateObject().ToDictionary(member => member.Name, member => member.Value.ToString());

    /// <summary>Whether the exception means that a response does not have the documented form.</summary>
    public static bool IsMalformed(Exception error) =>
        error is JsonException or KeyNotFoundException or FormatException or OverflowException
            or InvalidOperationException and not ObjectDisposedException;

    /// <summary>Returns the text, or throws if it has an unpaired surrogate.</summary>
    public static string WellFormed(string text)
    {
        _ = StrictUtf8.GetByteCount(text);
        return text;
    }

    public static JsonNode? String(string? text) => text is null ? null : WellFormed(text);

    public static JsonObject Object(IEnumerable<KeyValuePair<string, string?>> values) =>
        new(values.Select(pair => KeyValuePair.Create(pair.Key, String(pair.Value))));

    /// <summary>Removes the members that are null, because requests express a default by omission.</summary>
    public static JsonObject WithoutNulls(this JsonObject json)
    {
        foreach (string name in json.Where(member => member.Value is null).Select(member => member.Key).ToList())
        {
            json.Remove(name);
        }

        return json;
    }

    public static ReadOnlyMemory<byte> ToUtf8(this JsonNode json)
    {
        var buffer = new ArrayBufferWriter<byte>();
        using (var writer = new Utf8JsonWriter(buffer, Writing))
        {
            json.WriteTo(writer);
        }

        return buffer.WrittenMemory;
    }
}
