import com.google.gson.Gson;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import sluice.client.Batch;
import sluice.client.ClientBuilder;
import sluice.client.Durability;
import sluice.client.Position;
import sluice.client.Receipt;
import sluice.client.SluiceConsumer;
import sluice.client.SluiceProducer;
import sluice.client.StoredEvent;
import sluice.client.Trade;
import sluice.client.UdpSender;
import sluice.client.errors.RefusedException;
import sluice.client.errors.RetentionException;
import sluice.client.errors.RollbackException;
import sluice.client.errors.SluiceException;

/** The Java client's adapter for the conformance suite. tests/clients/README.md describes the protocol. */
public final class Adapter {
    private static final Map<String, Object> OK = Map.of();

    private final AtomicLong taken = new AtomicLong();
    private final Map<String, JournalMember> members = new HashMap<>();
    private SluiceProducer producer;
    private SluiceConsumer consumer;
    private Batch lastBatch;
    private CompletableFuture<Void> flood;
    private volatile boolean isFlooding;

    public static void main(String[] args) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        Adapter adapter = new Adapter();
        Gson gson = new Gson();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                out.println(gson.toJson(adapter.execute(JsonParser.parseString(line).getAsJsonObject())));
            } catch (InterruptedException | RuntimeException e) {
                out.println(gson.toJson(error(e)));
            }
        }
        System.exit(0);
    }

    private Map<String, Object> execute(JsonObject command) throws InterruptedException {
        return switch (text(command, "op")) {
            case "producer" -> openProducer(command);
            case "send" -> send(command);
            case "queue" -> queue(command);
            case "flood" -> flood(text(command, "source"));
            case "taken" -> Map.of("taken", taken.get());
            case "drain" -> drain();
            case "bench" -> bench(text(command, "source"), command.get("count").getAsLong());
            case "udp" -> udp(command);
            case "consumer" -> openConsumer(command);
            case "read" -> read();
            case "inspect" -> inspect();
            case "commit" -> commit();
            case "handle" -> handle(text(command, "fail_at"));
            case "work" -> work(command);
            case "join" -> join(command);
            case "leave" -> leave(text(command, "journal"));
            case "close" -> close();
            default -> throw new IllegalArgumentException("unknown command: " + command);
        };
    }

    private static void configure(ClientBuilder<?> builder, JsonObject command) {
        option(command, "profile", builder::profile);
        option(command, "ca", value -> builder.ca(Path.of(value)));
        option(command, "cert", value -> builder.cert(Path.of(value)));
        option(command, "key", value -> builder.key(Path.of(value)));
        option(command, "token_file", value -> builder.tokenFile(Path.of(value)));
        option(command, "deadline_ms", value -> builder.deadline(Duration.ofMillis(Long.parseLong(value))));
        if (command.has("addresses")) {
            builder.addresses(new Gson().fromJson(command.get("addresses"), String[].class));
        }
    }

    private Map<String, Object> openProducer(JsonObject command) throws InterruptedException {
        SluiceProducer.Builder builder = SluiceProducer.builder();
        configure(builder, command);
        option(command, "durability", value -> builder.durability(Durability.valueOf(value.toUpperCase(Locale.ROOT))));
        option(command, "window_events", value -> builder.windowEvents(Integer.parseInt(value)));
        producer = builder.connect();
        return OK;
    }

    private Map<String, Object> send(JsonObject command) {
        JsonArray events = command.getAsJsonArray("events");
        int callers = command.has("callers") ? command.get("callers").getAsInt() : 1;
        List<CompletableFuture<Receipt>> results = new ArrayList<>(Collections.nCopies(events.size(), null));
        IntStream.range(0, callers).mapToObj(caller -> inThread(() -> {
            for (int i = caller; i < events.size(); i += callers) {
                results.set(i, sendOne(events.get(i).getAsJsonObject()));
            }
        })).toList().forEach(CompletableFuture::join);
        List<Object> failed = new ArrayList<>();
        int duplicates = 0;
        for (int i = 0; i < results.size(); i++) {
            try {
                duplicates += results.get(i).join().duplicate() ? 1 : 0;
            } catch (CompletionException e) {
                Map<String, Object> error = error(e);
                error.put("index", i);
                failed.add(error);
            }
        }
        int accepted = results.size() - duplicates - failed.size();
        return Map.of("accepted", accepted, "duplicates", duplicates, "failed", failed);
    }

    private Map<String, Object> queue(JsonObject command) {
        command.getAsJsonArray("events").forEach(event -> sendOne(event.getAsJsonObject()));
        return OK;
    }

    private CompletableFuture<Receipt> sendOne(JsonObject event) {
        try {
            return event.has("hex") ? producer.send(bytes(event)) : producer.send(trade(event));
        } catch (RuntimeException e) {
            return CompletableFuture.failedFuture(e);
        }
    }

    private Map<String, Object> flood(String source) {
        taken.set(0);
        isFlooding = true;
        flood = inThread(() -> {
            while (isFlooding) {
                producer.send(generate(source, taken.get()));
                taken.incrementAndGet();
            }
        });
        return OK;
    }

    private Map<String, Object> drain() throws InterruptedException {
        isFlooding = false;
        flood.join();
        producer.flush();
        return Map.of("taken", taken.get());
    }

    private Map<String, Object> bench(String source, long count) throws InterruptedException {
        for (long i = 0; i < count; i++) {
            producer.send(generate(source, i));
        }
        producer.flush();
        return OK;
    }

    private static Map<String, Object> udp(JsonObject command) throws InterruptedException {
        try (UdpSender sender = UdpSender.builder(text(command, "address")).open()) {
            for (JsonElement element : command.getAsJsonArray("events")) {
                JsonObject event = element.getAsJsonObject();
                if (event.has("hex")) {
                    sender.send(bytes(event));
                } else {
                    sender.send(trade(event));
                }
            }
            if (command.has("stay")) {
                Thread.currentThread().join(); // until the process is killed
            }
        }
        return OK;
    }

    private Map<String, Object> openConsumer(JsonObject command) throws InterruptedException {
        consumer = consumerOptions(command).subscribe();
        return OK;
    }

    private Map<String, Object> join(JsonObject command) {
        String journal = text(command, "journal");
        members.put(journal, new JournalMember(() -> {
            SluiceConsumer.Builder builder = consumerOptions(command).group(text(command, "name"));
            option(command, "shares", value -> builder.group(text(command, "name"), Integer.parseInt(value)));
            option(command, "stall_s", value -> builder.stallTimeout(Duration.ofSeconds(Long.parseLong(value))));
            option(command, "member_name", builder::memberName);
            return builder;
        }, Path.of(journal), text(command, "commit")));
        return OK;
    }

    private Map<String, Object> leave(String journal) throws InterruptedException {
        members.get(journal).leave();
        return OK;
    }

    private static SluiceConsumer.Builder consumerOptions(JsonObject command) {
        SluiceConsumer.Builder builder = SluiceConsumer.builder();
        configure(builder, command);
        option(command, "name", builder::name);
        option(command, "pattern", builder::pattern);
        if (text(command, "from_first").equals("true")) {
            builder.fromFirst();
        }
        option(command, "after", value -> builder.after(Position.parse(value)));
        option(command, "batch_events", value -> builder.maxBatchEvents(Integer.parseInt(value)));
        option(command, "batch_ms", value -> builder.maxBatchWait(Duration.ofMillis(Long.parseLong(value))));
        if (text(command, "wait").equals("true")) {
            builder.waitForName();
        }
        if (text(command, "withdrawals").equals("undo")) {
            builder.onWithdrawal(given -> JournalMember.noteWithdrawal(Path.of(text(command, "journal")), given));
        } else if (text(command, "withdrawals").equals("ignore")) {
            builder.ignoreWithdrawals();
        }
        if (text(command, "share").equals("any")) {
            builder.anyShare(command.get("shares").getAsInt());
        } else if (command.has("share")) {
            builder.share(command.get("share").getAsInt(), command.get("shares").getAsInt());
        }
        return builder;
    }

    private Map<String, Object> read() throws InterruptedException {
        lastBatch = consumer.poll(ChronoUnit.FOREVER.getDuration());
        return Map.of("events", lastBatch.events().stream().map(Adapter::describe).toList(),
            "position", lastBatch.position().toString());
    }

    private Map<String, Object> inspect() throws InterruptedException {
        return Map.of("events", consumer.poll(ChronoUnit.FOREVER.getDuration()).events().stream()
            .map(stored -> fieldsOf(stored.event())).toList());
    }

    /** Calls all getters of an event, except those of its id and its bytes. */
    private static Map<String, String> fieldsOf(Object event) {
        Map<String, String> fields = new TreeMap<>();
        for (Method getter : event.getClass().getMethods()) {
            if (getter.getParameterCount() > 0 || getter.getDeclaringClass() == Object.class
                || getter.getName().matches("id|idBytes|toByteArray|hashCode|toString")) {
                continue;
            }
            try {
                Object value = getter.invoke(event);
                fields.put(getter.getName(), value instanceof byte[] b ? HexFormat.of().formatHex(b) : "" + value);
            } catch (ReflectiveOperationException e) {
                throw new IllegalStateException(e);
            }
        }
        return fields;
    }

    private Map<String, Object> commit() {
        consumer.commit(lastBatch);
        return OK;
    }

    private Map<String, Object> handle(String failAt) throws InterruptedException {
        List<String> handled = new ArrayList<>();
        try {
            consumer.run(batch -> {
                List<String> ids = batch.events().stream().map(stored -> stored.event().id()).toList();
                if (ids.contains(failAt)) {
                    throw new IOException("the handler fails on request");
                }
                handled.addAll(ids);
            });
        } catch (IOException e) {
            return Map.of("ids", handled);
        }
        throw new IllegalStateException("run() has returned without the handler's exception");
    }

    private Map<String, Object> work(JsonObject command) throws InterruptedException {
        AtomicLong handled = new AtomicLong();
        openConsumer(command);
        consumer.run(batch -> {
            if (handled.getAndAdd(batch.events().size()) == 0) {
                inThread(consumer::close);
            }
            Thread.sleep(command.get("busy_ms").getAsLong()); // the program's work
        });
        return Map.of("handled", handled.get());
    }

    private Map<String, Object> close() {
        isFlooding = false;
        try {
            Optional.ofNullable(consumer).ifPresent(SluiceConsumer::close);
            Optional.ofNullable(producer).ifPresent(SluiceProducer::close);
            return OK;
        } finally {
            producer = null;
            consumer = null;
        }
    }

    private static Trade generate(String source, long number) {
        return Trade.builder(source, "AAPL").id(Long.toString(number))
            .price(BigDecimal.valueOf(18_700 + number % 100, 2)).size(100).build();
    }

    private static Trade trade(JsonObject event) {
        Trade.Builder builder = Trade.builder(text(event, "source"), text(event, "symbol"));
        option(event, "id", builder::id);
        option(event, "time_ns", value -> builder.time(Instant.EPOCH.plus(
            Duration.parse("PT" + new BigDecimal(value).movePointLeft(9).toPlainString() + "S"))));
        option(event, "price", value -> builder.price(new BigDecimal(value)));
        option(event, "size", value -> builder.size(new BigDecimal(value)));
        return builder.build();
    }

    private static byte[] bytes(JsonObject event) {
        return HexFormat.of().parseHex(text(event, "hex"));
    }

    private static Map<String, String> describe(StoredEvent stored) {
        Trade trade = (Trade) stored.event();
        return Map.of("source", trade.source(), "id", new String(trade.idBytes(), StandardCharsets.UTF_8),
            "symbol", trade.symbol(), "time_ns", Long.toString(ChronoUnit.NANOS.between(Instant.EPOCH, trade.time())),
            "price", trade.price().toPlainString(), "size", trade.size().toPlainString(),
            "hex", HexFormat.of().formatHex(stored.toByteArray()));
    }

    static Map<String, Object> error(Throwable thrown) {
        Throwable e = thrown instanceof CompletionException ? thrown.getCause() : thrown;
        Map<String, Object> error = new HashMap<>(Map.of("error", "Other", "message", e.toString()));
        if (e instanceof SluiceException typed) {
            error.put("error", e.getClass().getSimpleName().replace("Exception", ""));
            error.put("message", e.getMessage());
            error.put("maybe_stored", typed.mayBeStored());
        }
        if (e instanceof RefusedException refused) {
            error.put("reason", refused.reason());
        } else if (e instanceof RollbackException rollback) {
            error.put("position", rollback.position().toString());
        } else if (e instanceof RetentionException retention) {
            error.put("position", retention.position().toString());
        }
        return error;
    }

    private static CompletableFuture<Void> inThread(Runnable work) {
        return CompletableFuture.runAsync(work, task -> new Thread(task).start());
    }

    private static String text(JsonObject object, String name) {
        return object.has(name) ? object.get(name).getAsString() : "";
    }

    private static void option(JsonObject object, String name, Consumer<String> setter) {
        if (object.has(name)) {
            setter.accept(text(object, name));
        }
    }
}
