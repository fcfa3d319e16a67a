package sluice.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.DatagramPacket;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.time.Duration;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import sluice.client.errors.ClosedException;
import sluice.client.errors.DataException;
import sluice.client.errors.RefusedException;
import sluice.client.errors.WindowFullException;
import sluice.client.internal.EventProto;
import sluice.client.internal.WireProto.Reason;
import sluice.client.internal.WireProto.TypeName;

/** The producer's threads, against a scripted node. */
class ProducerTest {
    private final FakeNode node = new FakeNode();

    private SluiceProducer connect(SluiceProducer.Builder builder) throws Exception {
        FutureTask<SluiceProducer> producer = FakeNode.inThread(builder.addresses(node.address())::connect);
        node.accept();
        return producer.get();
    }

    @AfterEach
    void closeNode() throws IOException {
        node.close();
    }

    @Test
    void aRetryHasTheSameBytesAndRandomId() throws Exception {
        try (SluiceProducer producer = connect(SluiceProducer.builder())) {
            byte[] event = FakeNode.trade(1).message.toBuilder().clearId().build().toByteArray();
            producer.send(event);
            Arrays.fill(event, (byte) 0);
            EventProto.EventBatch first = node.read().getBatch().getBatch();
            assertFalse(first.getEvents(0).getId().isEmpty());
            node.accept();
            assertEquals(first, node.respond(Reason.DUPLICATE));
        }
    }

    @Test
    void maxBlockLimitsTheWaitForTheNameOfAType() throws Exception {
        CustomEvent fill = CustomEvent.builder("fill", "oms", "").id("1").build();
        try (SluiceProducer producer = connect(SluiceProducer.builder().maxBlock(Duration.ofMillis(10)))) {
            assertThrows(WindowFullException.class, () -> producer.send(fill)); // the node does not answer
            assertThrows(WindowFullException.class, () -> producer.send(fill));
            node.tellTypes(TypeName.newBuilder().setType(70).setName("fill"));
            producer.send(fill);
            assertEquals(70, node.respond(Reason.REASON_NONE).getEvents(0).getTypeValue());
        }
    }

    @Test
    void aCallbackCanSendAndCloseButCannotWait() throws Exception {
        SluiceProducer producer = connect(SluiceProducer.builder().windowEvents(1).windowBatches(1));
        CompletableFuture<Receipt> last = producer.send(FakeNode.trade(1)).thenCompose(receipt -> {
            CompletableFuture<Receipt> next = producer.send(FakeNode.trade(2));
            assertThrows(IllegalStateException.class, next.thenApply(Receipt::index)::join);
            assertThrows(IllegalStateException.class, producer::flush);
            producer.send(FakeNode.trade(3));
            assertThrows(WindowFullException.class, () -> producer.send(FakeNode.trade(4)));
            producer.close();
            return next;
        });
        int events = 0;
        while (events < 3) {
            events += node.respond(Reason.REASON_NONE).getEventsCount();
        }
        assertFalse(last.get().duplicate());
        assertThrows(WindowFullException.class, producer::close);
    }

    @Test
    void aBlockedCallbackStopsNeitherSendingNorReconnecting() throws Exception {
        CompletableFuture<Void> gate = new CompletableFuture<>();
        try (SluiceProducer producer = connect(SluiceProducer.builder())) {
            producer.send(FakeNode.trade(1)).thenRun(gate::join);
            node.respond(Reason.REASON_NONE);
            node.accept();
            producer.send(FakeNode.trade(2));
            node.respond(Reason.REASON_NONE);
            gate.complete(null);
        }
    }

    @Test
    void aNodeThatDoesNotReadFillsTheWindowButDoesNotBlockClose() throws Exception {
        SluiceProducer producer = connect(SluiceProducer.builder().maxBlock(Duration.ZERO));
        Event large = CustomEvent.builder(64, "feed", "").body(new byte[60_000]).build();
        CompletableFuture<Receipt> first = producer.send(large);
        node.read();
        assertThrows(WindowFullException.class, () -> IntStream.range(0, 300).forEach(i -> producer.send(large)));
        assertThrows(ClosedException.class, () -> producer.close(Duration.ofMillis(100)));
        assertTrue(((ClosedException) assertThrows(ExecutionException.class, first::get).getCause()).mayBeStored());
        assertThrows(ClosedException.class, () -> producer.send(large));
    }

    @Test
    void anInterruptEndsEachWaitAndStaysSet() throws Exception {
        SluiceProducer producer = connect(SluiceProducer.builder().windowEvents(1));
        Thread.currentThread().interrupt();
        producer.send(FakeNode.trade(1));
        assertThrows(WindowFullException.class, () -> producer.send(FakeNode.trade(2)));
        assertThrows(InterruptedException.class, producer::flush);
        Thread.currentThread().interrupt();
        assertThrows(ClosedException.class, producer::close);
        assertTrue(Thread.interrupted());
    }

    @Test
    void anotherThreadsFlushDoesNotHideAFailure() throws Exception {
        try (SluiceProducer producer = connect(SluiceProducer.builder())) {
            CompletableFuture<Receipt> result = producer.send(FakeNode.trade(1));
            node.respond(Reason.ID_CONFLICT);
            FakeNode.inThread(() -> assertThrows(RefusedException.class, producer::flush)).get();
            assertNotSame(result.handle((r, e) -> e).get(), assertThrows(RefusedException.class, producer::flush));
        }
    }

    @Test
    void datagramsAreSmallAndNumberedAndEndWithAHeartbeat() throws Exception {
        try (DatagramSocket socket = new DatagramSocket(0, InetAddress.getByName("127.0.0.1"))) {
            try (UdpSender sender = UdpSender.builder("127.0.0.1:" + socket.getLocalPort()).name("feed").open()) {
                Thread.currentThread().interrupt(); // would close a DatagramChannel
                IntStream.range(0, 100).mapToObj(FakeNode::trade).toList().forEach(sender::send);
                assertThrows(DataException.class, () -> sender.send(new byte[1232]));
            }
            assertTrue(Thread.interrupted());
            EventProto.EventBatch batch;
            int events = 0;
            int seq = 0;
            do {
                DatagramPacket packet = new DatagramPacket(new byte[1232], 1232);
                socket.receive(packet);
                batch = EventProto.EventBatch.parseFrom(Arrays.copyOf(packet.getData(), packet.getLength()));
                assertEquals("feed " + ++seq, batch.getProducer() + " " + batch.getSeq());
                events += batch.getEventsCount();
            } while (events < 100 || batch.getEventsCount() > 0);
            assertEquals(100, events);
        }
    }
}
