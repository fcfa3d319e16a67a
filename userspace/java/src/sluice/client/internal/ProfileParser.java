package sluice.client.internal;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import sluice.client.errors.ConfigException;

/** Parses the subset of YAML that docs/reference/clients.md allows in a profile. Other syntax is a ConfigException. */
final class ProfileParser {
    private static final Pattern BLANK = Pattern.compile("[ \\t]*(#.*)?$");
    private static final Pattern INDENT = Pattern.compile(" *");
    private static final Pattern ITEM = Pattern.compile("- +");
    private static final Pattern KEY = Pattern.compile("(\\w[\\w.-]*):(?:[ \\t]+|$)");
    private static final Pattern OPEN = Pattern.compile("\\{ *");
    private static final Pattern COMMA = Pattern.compile(" *, *");
    private static final Pattern CLOSE = Pattern.compile(" *}");
    private static final Pattern DOUBLE_QUOTED = Pattern.compile("\"((?:[^\"\\\\]|\\\\[\"\\\\/])*+)\"");
    private static final Pattern SINGLE_QUOTED = Pattern.compile("'((?:[^']|'')*+)'");
    private static final String NO_INDICATOR = "(?![\\[\\]{},&*!|>'\"%@`#]|[-?] )";
    private static final Pattern PLAIN = Pattern.compile(NO_INDICATOR + "(?:(?!\\s#|:\\s|:$).)++");
    private static final Pattern FLOW_PLAIN = Pattern.compile(NO_INDICATOR + "(?:(?!\\s#|:\\s)[^,\\[\\]{}])++");

    final Map<String, String> top = new HashMap<>();
    final List<Map<String, String>> nodes = new ArrayList<>();

    private String line;
    private int lineNumber;
    private int column;
    private Matcher match;
    private boolean inNodes;
    private int itemColumn;
    private int nodeKeyColumn = -1; // of the current block mapping; -1 if none is open

    ProfileParser(String text) {
        for (String next : text.replaceFirst("^\\uFEFF", "").lines().toList()) {
            line = next;
            lineNumber++;
            column = 0;
            if (!accept(BLANK)) {
                parseLine();
                expect(accept(BLANK), "the end of the line");
            }
        }
    }

    private void parseLine() {
        accept(INDENT);
        int indent = column;
        if (inNodes && accept(ITEM)) {
            expect(nodes.isEmpty() || indent == itemColumn, "the indentation of the previous node");
            itemColumn = indent;
            parseNode();
        } else if (indent == 0) {
            inNodes = parsePair(top, PLAIN).equals("nodes");
            expect(!inNodes || top.get("nodes").isEmpty(), "a list on the following lines");
        } else {
            expect(inNodes && indent == nodeKeyColumn, "a different indentation");
            parsePair(nodes.get(nodes.size() - 1), PLAIN);
        }
    }

    private void parseNode() {
        Map<String, String> node = new HashMap<>();
        nodes.add(node);
        if (accept(OPEN)) {
            nodeKeyColumn = -1;
            do {
                parsePair(node, FLOW_PLAIN);
            } while (accept(COMMA) && !line.startsWith("}", column));
            expect(accept(CLOSE), "'}'");
        } else {
            nodeKeyColumn = column;
            parsePair(node, PLAIN);
        }
    }

    /** Adds a key and its value to the mapping, and returns the key. */
    private String parsePair(Map<String, String> mapping, Pattern plain) {
        expect(accept(KEY), "'key: value'");
        String key = match.group(1);
        expect(!mapping.containsKey(key), "the key " + key + " only once");
        mapping.put(key, parseValue(plain));
        return key;
    }

    private String parseValue(Pattern plain) {
        if (accept(BLANK)) {
            return "";
        }
        if (accept(DOUBLE_QUOTED)) {
            return match.group(1).replaceAll("\\\\(.)", "$1");
        }
        if (accept(SINGLE_QUOTED)) {
            return match.group(1).replace("''", "'");
        }
        expect(accept(plain), "a plain or quoted value");
        return match.group().strip();
    }

    /** Consumes the token if it comes next. */
    private boolean accept(Pattern token) {
        match = token.matcher(line).region(column, line.length());
        boolean found = match.lookingAt();
        if (found) {
            column = match.end();
        }
        return found;
    }

    private void expect(boolean condition, String what) {
        if (!condition) {
            throw new ConfigException("line " + lineNumber + ": expected " + what);
        }
    }
}
