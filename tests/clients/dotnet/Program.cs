// Usage: Tests driver | Tests store-sources CONTAINER FILE... | Tests CLASS [METHOD]
// Every public static method of the class is a test. test_dotnet.py provides the cluster for those that need one.
using System.Globalization;
using System.Reflection;

if (args is ["driver"])
{
    await new Driver().RunAsync();
    return 0;
}

if (args is ["store-sources", var container, .. var files])
{
    await StoreSources.RunAsync(container, files);
    return 0;
}

// Numbers and dates must not follow the caller's culture.
var culture = (CultureInfo)CultureInfo.InvariantCulture.Clone();
culture.NumberFormat.NumberDecimalSeparator = ",";
culture.NumberFormat.NumberGroupSeparator = ".";
culture.NumberFormat.NegativeSign = "\u2212";
culture.DateTimeFormat.TimeSeparator = ".";
CultureInfo.CurrentCulture = culture;

MethodInfo[] tests = [.. Type.GetType(args[0], throwOnError: true)!
    .GetMethods(BindingFlags.Public | BindingFlags.Static)
    .Where(method => args.Length == 1 || method.Name == args[1])];
int failures = 0;
foreach (MethodInfo test in tests)
{
    try
    {
        await (test.Invoke(null, BindingFlags.DoNotWrapExceptions, null, null, null) as Task ?? Task.CompletedTask);
        Console.WriteLine($"ok      {test.Name}");
    }
    catch (Exception error)
    {
        failures++;
        Console.WriteLine($"FAILED  {test.Name}\n{error}");
    }
}

return tests.Length > 0 && failures == 0 ? 0 : 1;
