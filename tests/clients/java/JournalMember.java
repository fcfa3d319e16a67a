import com.google.gson.Gson;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import sluice.client.Assignment;
import sluice.client.Batch;
import sluice.client.SluiceConsumer;
import sluice.client.Withdrawal;
import sluice.client.errors.RetentionException;

/** A member of a group with its own thread and journal, as tests/clients/README.md describes. */
final class JournalMember {
    private static final Gson GSON = new Gson();

    private final Path journal;
    private final String commits;
    private final Thread thread;
    private volatile boolean isLeaving;
    private SluiceConsumer consumer;
    private Batch last;

    JournalMember(Supplier<SluiceConsumer.Builder> options, Path journal, String commits) {
        this.journal = journal;
        this.commits = commits.isEmpty() ? "batch" : commits;
        thread = new Thread(() -> run(options));
        thread.start();
    }

    void leave() throws InterruptedException {
        isLeaving = true;
        thread.join();
    }

    private void run(Supplier<SluiceConsumer.Builder> options) {
        try (SluiceConsumer opened = options.get().onAssign(this::onAssign).onRevoke(this::onRevoke).subscribe()) {
            consumer = opened;
            while (!isLeaving) {
                try {
                    handle(consumer.poll(Duration.ofMillis(500)));
                } catch (RetentionException e) {
                    write(Map.of("error", "Retention", "message", e.getMessage(), "shares", e.shares()));
                }
            }
        } catch (InterruptedException | RuntimeException e) {
            write(Adapter.error(e));
        }
    }

    private void handle(Batch batch) throws InterruptedException {
        if (batch.isEmpty()) {
            return;
        }
        write(Map.of("events", batch.events().stream()
            .map(stored -> Map.of("share", stored.share(), "id", stored.event().id())).toList()));
        while (Files.exists(Path.of(journal + ".block"))) {
            Thread.sleep(20);
        }
        last = batch;
        if (commits.equals("batch")) {
            consumer.commit(batch);
        }
    }

    private void onAssign(Assignment assignment) {
        last = null;
        var granted = assignment.granted().stream().map(share ->
            Map.of("share", share.share(), "after", share.after().toString(), "rollback", share.rollback()));
        write(Map.of("assign", assignment.generation(), "shares", assignment.shares(), "granted", granted.toList()));
    }

    private void onRevoke(Assignment assignment) {
        write(Map.of("revoke", assignment.generation()));
        if (commits.equals("revoke") && last != null) {
            consumer.commit(last);
        }
    }

    static void noteWithdrawal(Path journal, Withdrawal withdrawal) {
        var spans = withdrawal.spans().stream().map(span ->
            List.of(span.firstIndex(), span.firstSlot(), span.lastIndex(), span.lastSlot()));
        write(journal, Map.of("withdrawn", withdrawal.number(), "spans", spans.toList()));
    }

    private void write(Map<String, Object> line) {
        write(journal, line);
    }

    private static void write(Path journal, Map<String, Object> line) {
        try {
            Files.writeString(journal, GSON.toJson(line) + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
