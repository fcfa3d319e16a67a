import java.math.BigDecimal;
import sluice.client.SluiceProducer;
import sluice.client.Trade;

/** Sends one trade, and prints its receipt. The argument is a profile. */
public class SendTrade {
    public static void main(String[] args) throws Exception {
        try (var producer = SluiceProducer.builder().profile(args[0]).connect()) {
            var trade = Trade.builder("my-feed", "DEMO~").price(new BigDecimal("187.50")).size(100).build();
            System.out.println(producer.send(trade).get());
        }
    }
}
