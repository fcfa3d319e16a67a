// Sends the events on its standard input, one JSON object a line, to a Sluice cluster:
//
//   java Producer.java https://node1:7480 https://node2:7480 https://node3:7480 < events.ndjson
//
// It repeats a batch, at one node after the other, until a node confirms it. That is safe,
// because Sluice recognises the events that it has stored. SLUICE_TOKEN may have a token.
// With SLUICE_RETRY=forever, it never gives up.
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

public final class Producer {
    private static final int BATCH_EVENTS = 500;
    private static final int READ_CHARS = 32_768; // keeps a batch well below the limit of a request
    private static final long ANSWER_WITHIN_MS = 5_000; // a node that hangs closes no connection
    private static final long GIVE_UP_AFTER_MS =
        "forever".equals(System.getenv("SLUICE_RETRY")) ? Long.MAX_VALUE : 120_000;
    private static final long FIRST_PAUSE_MS = 125;
    private static final long LONGEST_PAUSE_MS = 2_000;

    private final HttpClient client =
        HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    private final List<String> nodes;
    private int current; // the node that gets the next request
    private int refused; // events that no repeat would store

    Producer(List<String> nodes) {
        this.nodes = nodes;
    }

    /** Makes one attempt. */
    private HttpResponse<String> post(String body, String key)
            throws ExecutionException, InterruptedException, TimeoutException {
        // With shipper=true, the status alone says whether anything is left to repeat.
        URI url = URI.create(nodes.get(current) + "/ingest?shipper=true");
        HttpRequest.Builder request = HttpRequest.newBuilder(url)
            .header("Content-Type", "application/x-ndjson")
            .header("Idempotency-Key", key)
            .POST(HttpRequest.BodyPublishers.ofString(body));
        String token = System.getenv().getOrDefault("SLUICE_TOKEN", "");
        if (!token.isEmpty()) {
            request.header("Authorization", "Bearer " + token);
        }
        // A request's own timeout would not cover the body of the answer.
        var answer = client.sendAsync(request.build(), HttpResponse.BodyHandlers.ofString());
        try {
            return answer.get(ANSWER_WITHIN_MS, TimeUnit.MILLISECONDS);
        } finally {
            answer.cancel(true);
        }
    }

    /** Returns when each event is on disk, or was refused for good and reported. */
    void send(List<String> events) throws IOException, InterruptedException {
        // Events without ids get theirs from this key, which tells a repeat from an equal batch.
        String key = UUID.randomUUID().toString();
        String body = String.join("\n", events);
        long begun = System.nanoTime();
        long pauseMs = FIRST_PAUSE_MS;
        while (TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - begun) < GIVE_UP_AFTER_MS) {
            try {
                HttpResponse<String> answer = post(body, key);
                int status = answer.statusCode();
                if (status == 200 || status == 422) {
                    reportRefusals(answer.body());
                    return;
                }
                if (status != 408 && status != 429 && status < 500) {
                    throw new IOException("status " + status + ": " + answer.body());
                }
                System.err.println(nodes.get(current) + ": status " + status + "; trying again");
            } catch (ExecutionException | TimeoutException e) {
                System.err.println(nodes.get(current) + ": " + e + "; trying again");
            }
            current = (current + 1) % nodes.size();
            Thread.sleep(pauseMs);
            pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS);
        }
        throw new IOException("no node has confirmed the batch in " + GIVE_UP_AFTER_MS + " ms");
    }

    /** A receipt has a line for each event. Use a JSON library here if your program has one. */
    private void reportRefusals(String receipt) {
        for (String line : receipt.split("\n")) {
            if (line.contains("\"status\":\"refused\"")) {
                System.err.println(line);
                refused++;
            }
        }
    }

    /** Sends the lines that are complete after each read, so that none waits for later ones. */
    private void sendLines(Reader input) throws IOException, InterruptedException {
        char[] buffer = new char[READ_CHARS];
        String unfinished = "";
        for (int n = input.read(buffer); n >= 0; n = input.read(buffer)) {
            List<String> lines = List.of((unfinished + new String(buffer, 0, n)).split("\n", -1));
            int complete = lines.size() - 1;
            unfinished = lines.get(complete);
            for (int i = 0; i < complete; i += BATCH_EVENTS) {
                send(lines.subList(i, Math.min(i + BATCH_EVENTS, complete)));
            }
        }
        if (!unfinished.isEmpty()) {
            send(List.of(unfinished));
        }
    }

    public static void main(String[] args) throws IOException, InterruptedException {
        if (args.length == 0) {
            System.err.println("usage: java Producer.java URL... < events.ndjson");
            System.exit(1);
        }
        for (String url : args) {
            if (!System.getenv().getOrDefault("SLUICE_TOKEN", "").isEmpty()
                && !url.matches("https://.*|http://(localhost|127(\\.\\d+){3}|\\[::1\\])(:\\d+)?/?")) {
                System.err.println("the token would reach " + url + " in clear text: use https");
                System.exit(1);
            }
        }
        var producer = new Producer(List.of(args));
        // A decoder fails at bytes that are not UTF-8, where a charset would silently replace them.
        producer.sendLines(new InputStreamReader(System.in, StandardCharsets.UTF_8.newDecoder()));
        if (producer.refused > 0) {
            System.err.println("refused events: " + producer.refused);
            System.exit(1);
        }
    }
}
