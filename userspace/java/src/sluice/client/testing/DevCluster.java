package sluice.client.testing;

import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import sluice.client.internal.Threads;

/**
 * A temporary local cluster for tests, which runs {@code sluice dev} on free ports. The command {@code sluice} comes
 * from the directory {@code $SLUICE_BIN} if that is set, and otherwise from the {@code PATH}.
 *
 * <pre>{@code
 * try (var cluster = DevCluster.start(1);
 *      var producer = SluiceProducer.builder().profile(cluster.profile()).connect()) {
 *     producer.send(event).get();
 * }
 * }</pre>
 */
public final class DevCluster implements AutoCloseable {
    private static final long START_S = 120;
    private static final long STOP_S = 60;
    private static final Pattern MEMBER =
        Pattern.compile("\"(\\w+)\":\\s*(?:\"((?:[^\"\\\\]|\\\\.)*+)\"|(\\d+)|null)");

    /**
     * A node of the cluster.
     *
     * @param pid the process id, for example to kill the node with {@link ProcessHandle}
     * @param ingest the TCP address for producers and consumers
     * @param udp the address for a UDP sender, or null with {@code --tls}
     * @param http the URL of the HTTP API
     */
    public record Node(long pid, String ingest, String udp, URI http) { }

    private final Process process;
    private final Thread exitHook = Threads.create("dev-exit", this::close);
    private String json;

    private DevCluster(Process process) {
        this.process = process;
    }

    /**
     * Starts a cluster, and waits until it gives receipts.
     *
     * @param nodes 1, 3 or 6
     * @param options further options of {@code sluice dev}, such as {@code --tls}
     */
    public static DevCluster start(int nodes, String... options) throws IOException, InterruptedException {
        String program = Path.of(System.getenv().getOrDefault("SLUICE_BIN", ""), "sluice").toString();
        List<String> command = new ArrayList<>(
            List.of(program, "dev", "--nodes", Integer.toString(nodes), "--port", "0", "--json"));
        command.addAll(List.of(options));
        DevCluster cluster = new DevCluster(
            new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start());
        cluster.awaitReady();
        return cluster;
    }

    private void awaitReady() throws IOException, InterruptedException {
        Threads.addHook(exitHook);
        FutureTask<String> line = new FutureTask<>(process.inputReader(StandardCharsets.UTF_8)::readLine);
        Threads.create("dev-start", line::run).start();
        try {
            json = line.get(START_S, TimeUnit.SECONDS);
            if (json == null) {
                throw new IOException("`sluice dev` exited with " + process.waitFor() + "; see stderr");
            }
        } catch (ExecutionException | TimeoutException e) {
            throw new IOException("`sluice dev` did not become ready", e);
        } finally {
            if (json == null) {
                close();
            }
        }
    }

    /** Returns the profile for producers and consumers. */
    public Path profile() {
        return Path.of(values("profile").get(0));
    }

    /** Returns the nodes in the order of their ids. */
    public List<Node> nodes() {
        return IntStream.range(0, values("pid").size()).mapToObj(i -> new Node(Long.parseLong(values("pid").get(i)),
            values("ingest").get(i), values("udp").get(i), URI.create(values("http").get(i)))).toList();
    }

    /** Returns the values of all JSON members with a name. The JDK has no JSON parser. */
    private List<String> values(String name) {
        return MEMBER.matcher(json).results().filter(member -> member.group(1).equals(name))
            .map(member -> member.group(2) == null ? member.group(3) : member.group(2).translateEscapes()).toList();
    }

    /** Stops all nodes, and waits for their exit. */
    @Override
    public void close() {
        process.toHandle().destroy();
        process.onExit().completeOnTimeout(process, STOP_S, TimeUnit.SECONDS).join();
        if (process.isAlive()) {
            process.descendants().forEach(ProcessHandle::destroyForcibly);
        }
        process.destroyForcibly();
        Threads.removeHook(exitHook);
    }
}
