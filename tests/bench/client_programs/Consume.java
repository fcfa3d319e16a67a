import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.time.Duration;
import java.util.Scanner;
import sluice.client.Batch;
import sluice.client.SluiceConsumer;
import sluice.client.StoredEvent;
import sluice.client.Trade;

/** Consumes trades with the Java client, for tests/bench/clients.py. */
public final class Consume {
    private static final Duration WAIT = Duration.ofMinutes(1);

    public static void main(String[] args) throws InterruptedException {
        Scanner in = new Scanner(System.in);
        while (in.hasNextLine()) {
            JsonObject command = JsonParser.parseString(in.nextLine()).getAsJsonObject();
            System.out.println("{\"events_per_s\": " + eventsPerSecond(command) + "}");
        }
    }

    private static double eventsPerSecond(JsonObject command) throws InterruptedException {
        SluiceConsumer.Builder builder = SluiceConsumer.builder().addresses(command.get("address").getAsString())
            .fromFirst();
        if (command.get("op").getAsString().equals("member")) {
            builder.group(command.get("name").getAsString());
        } else {
            builder.name(command.get("name").getAsString());
        }
        try (SluiceConsumer consumer = builder.subscribe()) {
            consumer.commit(consumer.poll(WAIT));
            long begun = System.nanoTime();
            long events = 0;
            while (events < command.get("count").getAsLong()) {
                Batch batch = consumer.poll(WAIT);
                for (StoredEvent stored : batch.events()) {
                    events += ((Trade) stored.event()).price().signum();
                }
                consumer.commit(batch);
            }
            return events * 1e9 / (System.nanoTime() - begun);
        }
    }
}
