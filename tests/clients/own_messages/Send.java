import firm.Firm.Execution;
import java.time.Instant;
import java.util.concurrent.ExecutionException;
import sluice.client.CustomEvent;
import sluice.client.SluiceProducer;
import sluice.client.errors.DataException;
import sluice.client.errors.RefusedException;

/** The Java program of test_own_messages.py. Its argument is the node's address. */
final class Send {
    private static final Instant NOW = Instant.now();

    private Send() { }

    public static void main(String[] args) throws Exception {
        var producer = SluiceProducer.builder().addresses(args[0]).connect();
        show(producer, event("news", "first"));
        System.in.read();
        show(producer, event("execution", "good").body(execution("abcdefgh")));
        show(producer, event("execution", "good").body(execution("hgfedcba")));
        show(producer, event("execution", "bad").body(new byte[] {10, 1, -1}));
        show(producer, event("nothing", "unknown"));
        show(producer, event("execution", "empty").body(Execution.getDefaultInstance()));
        try {
            producer.close();
            throw new AssertionError("close() has not reported the refusal");
        } catch (RefusedException e) {
            assert e.getMessage().contains("execution.account");
        }
    }

    private static Execution execution(String keys) {
        var builder = Execution.newBuilder().setAccount("ACC1").setQty(9007199254740993L);
        for (String key : keys.split("")) {
            builder.putTags(key, "v");
        }
        return builder.build();
    }

    private static CustomEvent.Builder event(String type, String id) {
        return CustomEvent.builder(type, "oms", "AAPL").id(id).time(NOW);
    }

    private static void show(SluiceProducer producer, CustomEvent.Builder event) throws InterruptedException {
        try {
            System.out.println(producer.send(event.build()).get().duplicate() ? "DUPLICATE" : "ACCEPTED");
        } catch (ExecutionException e) {
            var refused = (RefusedException) e.getCause();
            System.out.println(refused.reason() + " " + refused.detail());
        } catch (DataException e) {
            System.out.println("DataException " + e.getMessage());
        }
    }
}
