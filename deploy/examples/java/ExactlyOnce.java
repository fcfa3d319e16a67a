import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import sluice.client.Assignment;
import sluice.client.Batch;
import sluice.client.Position;
import sluice.client.SluiceConsumer;
import sluice.client.StoredEvent;
import sluice.client.Withdrawal;

/**
 * Stores each trade once, with any number of replicas. The arguments are ADDRESSES GROUP FILE [STALL_S].
 *
 * <p>The table {@code shares} has each share's generation and position, and changes in the same transaction as the
 * results. The generation locks out a member that has lost the share, and the position reveals repeated events.
 * A text file stands in for your database. Each transaction rewrites that file, which suits only a small trial.
 */
public class ExactlyOnce {
    private record ShareRow(int shares, String generation, Position position) { }

    private record TradeRow(int share, Position position, String id, String symbol) { }

    private final Map<Integer, ShareRow> shares = new TreeMap<>();
    private final List<TradeRow> trades = new ArrayList<>();
    private final Path file;
    private Assignment current;

    ExactlyOnce(Path file) {
        this.file = file.toAbsolutePath();
    }

    public static void main(String[] args) throws Exception {
        var database = new ExactlyOnce(Path.of(args[2]));
        database.load();
        String last = database.shares.values().stream().map(ShareRow::generation).max(String::compareTo).orElse("");
        var consumer = SluiceConsumer.builder().addresses(args[0]).group(args[1]).fromFirst()
            .pattern("{\"type\": [\"trade\"]}").lastGeneration(last)
            .stallTimeout(Duration.ofSeconds(args.length > 3 ? Long.parseLong(args[3]) : 300))
            .onAssign(assignment -> database.transaction(() -> database.assign(assignment)))
            .onWithdrawal(withdrawal -> database.transaction(() -> database.undo(withdrawal))).subscribe();
        var onSignal = new Thread(() -> {
            consumer.close();
            Runtime.getRuntime().halt(0); // instead of the signal's exit code
        });
        Runtime.getRuntime().addShutdownHook(onSignal);
        try (consumer) {
            consumer.run(batch -> database.transaction(() -> database.store(batch))); // then commits to Sluice
        } catch (Exception | Error e) {
            Runtime.getRuntime().removeShutdownHook(onSignal);
            throw e;
        }
    }

    private void assign(Assignment assignment) {
        current = assignment;
        if (shares.values().stream().anyMatch(row -> row.shares() != assignment.shares())) {
            throw new IllegalStateException("the group's number of shares has changed");
        }
        for (Assignment.Share granted : assignment.granted()) {
            ShareRow row = shares.get(granted.share());
            if (row != null && row.generation().compareTo(assignment.generation()) > 0) {
                throw new IllegalStateException("a later member has share " + granted.share());
            }
            if (granted.rollback()) {
                trades.removeIf(trade -> trade.share() == granted.share() && trade.position().isAfter(granted.after()));
            }
            setPosition(granted.share(), row == null || granted.rollback() ? granted.after() : row.position());
        }
    }

    private void undo(Withdrawal withdrawal) {
        if (shares.values().stream().noneMatch(row -> row.generation().equals(current.generation()))) {
            throw new IllegalStateException("later members have this member's shares");
        }
        trades.removeIf(trade -> withdrawal.contains(trade.position()));
    }

    private void store(Batch batch) {
        for (StoredEvent stored : batch) {
            ShareRow row = shares.get(stored.share());
            if (!row.generation().equals(current.generation())) {
                throw new IllegalStateException("a later member has share " + stored.share());
            }
            if (stored.position().isAfter(row.position())) {
                var event = stored.event();
                trades.add(new TradeRow(stored.share(), stored.position(), event.id(), event.symbol()));
                setPosition(stored.share(), stored.position());
            }
        }
    }

    private void setPosition(int share, Position position) {
        shares.put(share, new ShareRow(current.shares(), current.generation(), position));
    }

    /** Saves all changes of the work, or none if it throws. */
    private void transaction(Runnable work) throws IOException {
        try (var lock = FileChannel.open(Path.of(file + ".lock"), CREATE, WRITE)) {
            lock.lock();
            load();
            work.run();
            save();
        }
    }

    private void load() throws IOException {
        shares.clear();
        trades.clear();
        for (String line : Files.exists(file) ? Files.readAllLines(file) : List.<String>of()) {
            String[] cells = line.split("\t", -1);
            int share = Integer.parseInt(cells[1]);
            if (cells[0].equals("shares")) {
                shares.put(share, new ShareRow(Integer.parseInt(cells[2]), cells[3], position(cells[4], cells[5])));
            } else {
                trades.add(new TradeRow(share, position(cells[2], cells[3]), cells[4], cells[5]));
            }
        }
    }

    private void save() throws IOException {
        List<String> lines = new ArrayList<>();
        shares.forEach((share, row) -> lines.add(
            line("shares", share, row.shares(), row.generation(), row.position().index(), row.position().slot())));
        trades.forEach(row -> lines.add(
            line("trades", row.share(), row.position().index(), row.position().slot(), row.id(), row.symbol())));
        Path next = Files.write(Path.of(file + ".new"), lines);
        sync(next);
        Files.move(next, file, ATOMIC_MOVE);
        sync(file.getParent());
    }

    private static Position position(String index, String slot) {
        return new Position(0, Long.parseLong(index), Integer.parseInt(slot), 0);
    }

    /** A tab or a line break within a cell becomes a space. */
    private static String line(Object... cells) {
        return Stream.of(cells).map(cell -> cell.toString().replace('\t', ' ').replace('\n', ' ').replace('\r', ' '))
            .collect(Collectors.joining("\t"));
    }

    private static void sync(Path path) throws IOException {
        try (var channel = FileChannel.open(path)) {
            channel.force(true);
        }
    }
}
