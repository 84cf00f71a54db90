// Answers the requests of saxon.rs. Requests and responses are lines of tab-separated fields:
//
//   documents (CONTAINER XML)...   replaces all documents, which arrive in document order
//   query TEXT                     evaluates a query
//
// A response is "ok" followed by the string values of the items, or "error" followed by a message.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.util.Map;
import java.util.TreeMap;
import javax.xml.transform.TransformerException;
import javax.xml.transform.stream.StreamSource;
import net.sf.saxon.lib.Feature;
import net.sf.saxon.lib.StandardErrorListener;
import net.sf.saxon.s9api.*;

class Saxon {
    private final Processor processor = new Processor(false);
    private final Map<String, XdmValue> containers = new TreeMap<>();

    /** Errors also arrive as exceptions, and random queries cause many warnings. */
    private static class Silent extends StandardErrorListener {
        @Override public void warning(TransformerException ignored) {}
        @Override public void fatalError(TransformerException ignored) {}
    }

    public static void main(String[] arguments) {
        Saxon saxon = new Saxon();
        // The reference should evaluate a query as it is written.
        saxon.processor.setConfigurationProperty(Feature.OPTIMIZATION_LEVEL, "0");
        new BufferedReader(new InputStreamReader(System.in)).lines().map(saxon::respond).forEach(System.out::println);
    }

    private String respond(String request) {
        String[] fields = request.split("\t");
        StringBuilder response = new StringBuilder("ok");
        try {
            if (fields[0].equals("documents")) {
                load(fields);
            } else {
                evaluate(fields[1]).forEach(item -> response.append('\t').append(item.getStringValue()));
            }
        } catch (SaxonApiException | RuntimeException | AssertionError error) {
            return "error\t" + error.toString().replaceAll("\\s+", " ");
        }
        return response.toString();
    }

    private void load(String[] fields) throws SaxonApiException {
        containers.clear();
        for (int at = 1; at < fields.length; at += 2) {
            XdmNode document = processor.newDocumentBuilder().build(new StreamSource(new StringReader(fields[at + 1])));
            containers.merge(fields[at], document, XdmValue::append);
        }
    }

    private XdmValue evaluate(String query) throws SaxonApiException {
        for (String name : containers.keySet()) {
            query = "declare variable $" + name + " external; " + query.replace("collection('" + name + "')", "$" + name);
        }
        XQueryCompiler compiler = processor.newXQueryCompiler();
        compiler.setErrorListener(new Silent());
        compiler.declareNamespace("array", "http://www.w3.org/2005/xpath-functions/array");
        compiler.declareNamespace("err", "http://www.w3.org/2005/xqt-errors");
        XQueryEvaluator evaluator = compiler.compile(query).load();
        evaluator.setErrorListener(new Silent());
        containers.forEach((name, documents) -> evaluator.setExternalVariable(new QName(name), documents));
        return evaluator.evaluate();
    }
}
