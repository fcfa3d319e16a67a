import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import sluice.client.Bar;
import sluice.client.CustomEvent;
import sluice.client.Event;
import sluice.client.OrderBook;
import sluice.client.Quote;
import sluice.client.SluiceConsumer;
import sluice.client.SluiceProducer;
import sluice.client.Trade;

/** Programs that test_java_package.py runs against real nodes, with -ea. The arguments are a scenario and a profile. */
public final class Scenarios {
    private static final BigDecimal LOW = new BigDecimal("1.25");
    private static final BigDecimal HIGH = new BigDecimal("2.50");

    public static void main(String[] args) throws Exception {
        SluiceProducer.Builder producer = SluiceProducer.builder().profile(args[1]);
        switch (args[0]) {
            case "kinds" -> kinds(producer, SluiceConsumer.builder().profile(args[1]));
            case "keys" -> keys(producer, List.of(args).subList(2, args.length));
            default -> exitWithoutClose(producer.connect());
        }
    }

    private static void kinds(SluiceProducer.Builder writer, SluiceConsumer.Builder reader) throws Exception {
        List<OrderBook.Level> asks = List.of(new OrderBook.Level(HIGH, LOW, 3));
        List<Event> sent = List.of(
            Trade.builder("kinds", "A").price(LOW).size(HIGH).aggressor(Trade.Side.SELL).tradeId("7")
                .attribute("desk", "x").extraJson("{\"a\":1}").build(),
            Trade.builder("kinds", "A").cancels("7").build(),
            Quote.builder("kinds", "A").bidPrice(LOW).askPrice(HIGH).bidSize(1).askSize(LOW).sequence(-1).build(),
            OrderBook.builder("kinds", "A").bids(List.of(new OrderBook.Level(LOW, HIGH, 0))).asks(asks).build(),
            Bar.builder("kinds", "A").open(LOW).high(HIGH).low(LOW).close(HIGH).length(Duration.ofMinutes(1)).build(),
            CustomEvent.builder(64, "kinds", "").schema("s").body(new byte[] {1}).build());
        List<Event> read = new ArrayList<>();
        try (SluiceConsumer consumer = reader.pattern("{\"source\": [\"kinds\"]}").subscribe();
             SluiceProducer producer = writer.connect()) {
            sent.forEach(event -> producer.send(event).join());
            while (read.size() < sent.size()) {
                consumer.poll(Duration.ofDays(1)).forEach(stored -> read.add(stored.event()));
            }
            assert read.equals(sent) : read;
            assert read.stream().allMatch(event -> producer.send(event).join().duplicate());
        }
        assert ((Trade) read.get(0)).aggressor() == Trade.Side.SELL;
        assert ((Quote) read.get(2)).bidSize().equals(new BigDecimal("1.00"));
        assert ((OrderBook) read.get(3)).asks().equals(asks);
        assert ((Bar) read.get(4)).length().toSeconds() == 60;
    }

    private static void keys(SluiceProducer.Builder builder, List<String> names) throws InterruptedException {
        for (String name : names) {
            builder.cert(Path.of(name + ".crt")).key(Path.of(name + ".key")).connect().close();
        }
    }

    private static void exitWithoutClose(SluiceProducer producer) {
        producer.send(Trade.builder("", "A").price(LOW).size(1).build());
    }
}
