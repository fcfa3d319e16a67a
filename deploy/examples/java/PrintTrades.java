import sluice.client.SluiceConsumer;
import sluice.client.Trade;

/** Prints trades as a member of a group, which continues after a restart. The argument is a profile. */
public class PrintTrades {
    public static void main(String[] args) throws Exception {
        try (var consumer = SluiceConsumer.builder().profile(args[0]).group("prices").fromFirst().subscribe()) {
            consumer.run(batch -> batch.forEach(stored -> {
                if (stored.event() instanceof Trade trade) {
                    System.out.println(trade.symbol() + " " + trade.price());
                }
            }));
        }
    }
}
