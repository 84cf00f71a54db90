using System.Runtime.CompilerServices;

internal static class Assertions
{
    public static void Check(bool condition, [CallerArgumentExpression(nameof(condition))] string text = "")
    {
        if (!condition)
        {
            throw new AssertionException($"not true: {text}");
        }
    }

    public static void Equal<T>(T expected, T actual, [CallerArgumentExpression(nameof(actual))] string text = "")
    {
        if (!EqualityComparer<T>.Default.Equals(expected, actual))
        {
            throw new AssertionException($"{text} is {actual}, but {expected} was expected");
        }
    }

    public static void Contains(string part, string text) => Check(text.Contains(part), $"\"{text}\" has \"{part}\"");

    public static async Task<T> ThrowsAsync<T>(Func<Task> action) where T : Exception
    {
        try
        {
            await action();
        }
        catch (T error)
        {
            return error;
        }

        throw new AssertionException($"no {typeof(T).Name} was thrown");
    }

    public static T Throws<T>(Func<object?> action) where T : Exception =>
        ThrowsAsync<T>(() => Task.FromResult(action())).GetAwaiter().GetResult();

    public static string Variable(string name) =>
        Environment.GetEnvironmentVariable(name) ?? throw new AssertionException($"{name} is not set");

    private sealed class AssertionException(string message) : Exception(message);
}
