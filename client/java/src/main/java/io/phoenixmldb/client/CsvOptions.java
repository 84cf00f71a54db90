package io.phoenixmldb.client;

import java.util.Map;

/** Overrides how a query writes CSV. Each method returns a changed copy. */
public final class CsvOptions {
    final Map<String, Object> parameters;

    private CsvOptions(Map<String, Object> parameters) {
        this.parameters = parameters;
    }

    /** Separates fields by commas and escapes formulas, unless the query declares otherwise. */
    public static CsvOptions defaults() {
        return new CsvOptions(Map.of("method", "csv"));
    }

    /** Sets the character between fields. */
    public CsvOptions delimiter(char delimiter) {
        return new CsvOptions(Arguments.with(parameters, "fieldDelimiter", delimiter));
    }

    /** Sets whether a cell that a spreadsheet would evaluate is prefixed with an apostrophe. */
    public CsvOptions escapeFormulas(boolean escape) {
        return new CsvOptions(Arguments.with(parameters, "escapeFormulas", escape));
    }
}
