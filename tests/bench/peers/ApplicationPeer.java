import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import org.basex.core.Context;
import org.basex.core.cmd.Close;
import org.basex.core.cmd.CreateDB;
import org.basex.core.cmd.Set;
import org.basex.core.cmd.XQuery;
import org.basex.core.parse.CommandParser;

/** Runs the commands after the first argument, and loads each subdirectory of the first as a database. Then reads lines of a value
 * and a query, and answers each with the milliseconds and the result. Fields are separated by tabs. */
public final class ApplicationPeer {
  public static void main(String[] args) throws Exception {
    Context context = new Context();
    new Set("CHOP", false).execute(context);
    new Set("SERIALIZER", "indent=no").execute(context);
    for(int place = 1; place < args.length; place++) CommandParser.get(args[place], context).parseSingle().execute(context);
    long begun = System.nanoTime();
    for(File container : new File(args[0]).listFiles()) new CreateDB(container.getName(), container.getPath()).execute(context);
    System.out.println((System.nanoTime() - begun) / 1e6);
    new Close().execute(context);
    BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
    for(String request; (request = requests.readLine()) != null;) {
      String[] fields = request.split("\t", 2);
      long start = System.nanoTime();
      String result = new XQuery(fields[1]).bind("value", fields[0]).execute(context);
      System.out.println((System.nanoTime() - start) / 1e6 + "\t" + result.replace('\n', ' '));
    }
  }
}
