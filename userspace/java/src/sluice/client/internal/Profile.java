package sluice.client.internal;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import sluice.client.errors.ConfigException;

/** The contents of a profile. A path is null if the profile has none. */
public record Profile(List<Address> addresses, Path ca, Path cert, Path key, boolean retriesForever) {
    /** Finds a profile by its name or path, as the command {@code sluice} does. */
    public static Path find(String name, Map<String, String> environment) {
        if (name.contains("/")) {
            return Path.of(name);
        }
        String config = environment.getOrDefault("XDG_CONFIG_HOME", "");
        if (config.isEmpty()) {
            config = environment.getOrDefault("HOME", System.getProperty("user.home")) + "/.config";
        }
        return Path.of(config, "sluice", name, "profile.yaml");
    }

    public static Profile load(Path path) {
        Path file = (Files.isDirectory(path) ? path.resolve("profile.yaml") : path).toAbsolutePath();
        try {
            return parse(file, Files.readString(file));
        } catch (IOException e) {
            throw new ConfigException("cannot read the profile " + file + ": " + Log.describe(e));
        }
    }

    public static Profile parse(Path file, String text) {
        try {
            ProfileParser yaml = new ProfileParser(text);
            List<Address> addresses = yaml.nodes.stream().map(node -> node.getOrDefault("ingest", ""))
                .filter(address -> !address.isEmpty()).map(Address::parse).toList();
            if (addresses.isEmpty()) {
                throw new ConfigException("no node has an ingest address");
            }
            String retry = yaml.top.getOrDefault("retry", "default");
            if (!retry.equals("default") && !retry.equals("forever")) {
                throw new ConfigException("retry must be default or forever");
            }
            return new Profile(addresses, beside(file, yaml.top.get("ca")), beside(file, yaml.top.get("cert")),
                beside(file, yaml.top.get("key")), retry.equals("forever"));
        } catch (ConfigException | InvalidPathException e) {
            throw new ConfigException(file + ": " + e.getMessage());
        }
    }

    private static Path beside(Path file, String name) {
        return name == null ? null : file.resolveSibling(name);
    }
}
