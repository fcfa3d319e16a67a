package sluice.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.EOFException;
import java.io.IOException;
import java.net.ProtocolException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import sluice.client.errors.DataException;
import sluice.client.errors.RefusedException;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.WireProto;
import sluice.client.internal.WireProto.Reason;
import sluice.client.internal.WireProto.ServerFrame;

/** The producer's decisions, with a virtual clock. */
class BatcherTest {
    private static final Reason OK = Reason.REASON_NONE;

    private final Batcher batcher = new Batcher(8);
    private final List<Pending> all = new ArrayList<>();

    @BeforeEach
    void connect() {
        batcher.onConnected(FakeNode.WELCOME);
    }

    private void add(byte[] bytes) {
        Pending event = new Pending(bytes, null);
        event.sequence = all.size();
        all.add(event);
        batcher.add(event);
    }

    private void add(int count) {
        IntStream.range(0, count).forEach(i -> add(FakeNode.trade(i).toByteArray()));
    }

    private Flight send(int count) {
        add(count);
        return batcher.next(0);
    }

    @Test
    void eachEventGetsItsOwnResult() throws IOException {
        batcher.onReceipt(FakeNode.receipt(send(4).request(), OK, Reason.ID_CONFLICT, Reason.DUPLICATE, OK), 0);
        assertEquals("ID_CONFLICT", ((RefusedException) all.get(1).failure).reason());
        assertEquals(new Receipt(1, 3, 0, Durability.QUORUM, true), all.get(2).receipt);
        assertEquals(new Receipt(1, 9, 1, Durability.QUORUM, false), all.get(3).receipt);
    }

    @Test
    void aQueuedEventTakesThePresentNumberOfItsType() {
        add(2);
        all.get(0).typeNumber = () -> 0;
        all.get(1).typeNumber = () -> 72;
        Flight flight = batcher.next(0);
        assertInstanceOf(DataException.class, all.get(0).failure);
        assertEquals(all.subList(1, 2), flight.events());
        assertEquals(List.of((byte) 0x08, (byte) 72), List.of(all.get(1).bytes[0], all.get(1).bytes[1]));
    }

    @Test
    void noNewerBatchIsSentUntilARetrySucceeds() throws IOException {
        send(2);
        send(1);
        add(1);
        batcher.onReceipt(FakeNode.receipt(1, OK, Reason.OVERLOADED), 0);
        assertEquals(Batcher.NEVER, batcher.dueAt());
        batcher.onReceipt(FakeNode.receipt(2, OK), 0);
        long retryAt = batcher.dueAt();
        assertTrue(retryAt > 0);
        assertEquals(all.subList(1, 2), batcher.next(retryAt).events());
        assertEquals(Batcher.NEVER, batcher.dueAt());
        batcher.onReceipt(FakeNode.receipt(3, OK), retryAt);
        assertEquals(0, batcher.dueAt());
    }

    @Test
    void aLostConnectionKeepsTheOriginalOrder() throws IOException {
        send(2);
        batcher.onReceipt(FakeNode.receipt(send(1).request(), Reason.PAUSED), 0);
        batcher.onDisconnected(new EOFException());
        assertEquals(all, batcher.next(0).events());
        assertEquals(List.of(true, true, false), all.stream().map(event -> event.mayBeStored).toList());
    }

    @Test
    void aBatchThatIsTooLargeIsHalved() throws IOException {
        send(2);
        batcher.onReceipt(FakeNode.receipt(1, Reason.BATCH_TOO_LARGE).toBuilder().setRefused(2).build(), 0);
        assertEquals(all.subList(0, 1), batcher.next(0).events());
        batcher.onReceipt(FakeNode.receipt(2, Reason.BATCH_TOO_LARGE), 0);
        assertInstanceOf(RefusedException.class, all.get(0).failure);
        assertEquals(all.subList(1, 2), batcher.next(0).events());
    }

    @Test
    void anEventThatTheOtherRegionHasNotConfirmedGetsNoReceipt() throws IOException {
        send(3);
        batcher.onReceipt(FakeNode.receipt(1, Reason.REGION_UNREACHABLE).toBuilder().setRefused(3)
            .setStored(FakeNode.receipt(1, OK, Reason.DUPLICATE, Reason.ID_CONFLICT)).build(), 0);
        assertEquals(all.subList(0, 2), batcher.next(0).events());
        assertTrue(all.get(0).mayBeStored);
        assertInstanceOf(RefusedException.class, all.get(2).failure);
    }

    @Test
    void anInconsistentReceiptSettlesNothing() {
        send(2);
        assertThrows(ProtocolException.class, () -> batcher.onReceipt(FakeNode.receipt(1, OK), 0));
        batcher.onDisconnected(new EOFException());
        assertEquals(all, batcher.next(0).events());
    }

    @Test
    void aNodeWithoutLeaderOrReceiptsIsLeft() throws IOException {
        batcher.onReceipt(FakeNode.receipt(send(1).request(), Reason.NOT_LEADER), 0);
        batcher.next(0);
        assertFalse(batcher.isReceiptOverdue(39 * AwakeClock.SECOND));
        assertTrue(batcher.isReceiptOverdue(40 * AwakeClock.SECOND));
        WireProto.Receipt again = FakeNode.receipt(2, Reason.NOT_LEADER);
        assertThrows(IOException.class, () -> batcher.onReceipt(again, AwakeClock.SECOND));
    }

    @Test
    void anOversizedEventFailsAlone() {
        batcher.onConnected(FakeNode.WELCOME);
        add(new byte[65_536]);
        assertEquals(1, send(1).events().size());
        assertInstanceOf(DataException.class, all.get(0).failure);
    }

    @Test
    void theDeadlineIgnoresAPauseAndTellsWhichEventsMayBeStored() throws Exception {
        AtomicLong time = new AtomicLong();
        Outbox outbox = new Outbox(new Outbox.Limits(8, 1024, 8), new Failures(), new AwakeClock(time::get));
        outbox.onConnected(FakeNode.WELCOME);
        outbox.add(new Pending(new byte[1], null), 0, false);
        outbox.takeBatch();
        Pending unsent = new Pending(new byte[1], null);
        outbox.add(unsent, 0, false);
        time.addAndGet(3600 * AwakeClock.SECOND);
        outbox.expire(2 * AwakeClock.SECOND);
        assertFalse(unsent.isSettled());
        time.addAndGet(AwakeClock.SECOND);
        outbox.expire(2 * AwakeClock.SECOND);
        outbox.onFrame(ServerFrame.newBuilder().setReceipt(FakeNode.receipt(1, OK)).build());
        assertEquals(List.of(true, false), outbox.takeResults().stream().map(e -> e.failure.mayBeStored()).toList());
    }

    @Test
    void longRetriesCauseOneWarningWithTheReason() throws Exception {
        AtomicLong now = new AtomicLong();
        Outbox outbox = new Outbox(new Outbox.Limits(8, 1000, 1), null, now::get);
        outbox.onConnected(FakeNode.WELCOME);
        outbox.add(new Pending(FakeNode.trade(1).toByteArray(), null), 0, false);
        long request = outbox.takeBatch().request();
        outbox.onFrame(ServerFrame.newBuilder().setReceipt(FakeNode.receipt(request, Reason.PAUSED)).build());
        assertTrue(outbox.takeWarning().isEmpty());
        now.set(5 * AwakeClock.SECOND);
        assertTrue(outbox.takeWarning().orElseThrow().contains("PAUSED"));
        assertTrue(outbox.takeWarning().isEmpty());
    }
}
