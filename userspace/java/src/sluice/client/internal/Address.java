package sluice.client.internal;

import java.util.regex.Matcher;
import java.util.regex.Pattern;
import sluice.client.errors.ConfigException;

/** A node's unresolved address. */
public record Address(String host, int port) {
    private static final int DEFAULT_PORT = 7400;
    private static final Pattern SYNTAX = Pattern.compile("(\\[[\\w:.%-]+]|[\\w.-]+)(?::(\\d{1,5}))?");
    private static final Pattern LOOPBACK =
        Pattern.compile("localhost|\\[::1]|127(\\.(25[0-5]|2[0-4]\\d|1?\\d?\\d)){3}");

    public static Address parse(String text) {
        Matcher parts = SYNTAX.matcher(text.strip());
        if (parts.matches()) {
            int port = parts.group(2) == null ? DEFAULT_PORT : Integer.parseInt(parts.group(2));
            if (port > 0 && port <= 0xffff) {
                return new Address(parts.group(1), port);
            }
        }
        throw new ConfigException("'" + text + "' is not an address: use HOST, HOST:PORT or [IPV6]:PORT");
    }

    /** Does not resolve names, because a later connection may get another result. */
    public boolean isLoopback() {
        return LOOPBACK.matcher(host).matches();
    }

    @Override
    public String toString() {
        return host + ":" + port;
    }
}
