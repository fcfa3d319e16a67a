package sluice.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.OptionalInt;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import sluice.client.errors.ClosedException;
import sluice.client.errors.RollbackException;
import sluice.client.internal.WireProto.ErrorCode;
import sluice.client.internal.WireProto.ServerFrame;
import sluice.client.internal.WireProto.Subscribe;

/** The consumer's positions and commits, against a scripted node. Each batch has one event. */
class ConsumerTest {
    private final FakeNode node = new FakeNode();
    private final SluiceConsumer.Builder builder =
        SluiceConsumer.builder().addresses(node.address()).name("test").maxBatchEvents(1);
    private SluiceConsumer consumer;

    private void subscribe(String position, int... indexes) throws Exception {
        FutureTask<SluiceConsumer> task = FakeNode.inThread(builder::subscribe);
        reconnect();
        node.write(FakeNode.events(position, indexes));
        consumer = task.get();
    }

    private Subscribe reconnect() throws IOException {
        node.accept();
        return node.read().getSubscribe();
    }

    private Batch poll(int expectedIndex) throws InterruptedException {
        Batch batch = consumer.poll(Duration.ofDays(1));
        assertEquals(expectedIndex, batch.events().get(0).position().index());
        return batch;
    }

    /** Closes the consumer, and returns its last Ack. */
    private String close() throws Exception {
        FutureTask<String> ack = FakeNode.inThread(node::lastAck);
        consumer.close();
        return ack.get();
    }

    @AfterEach
    void closeBoth() throws IOException {
        consumer.close();
        node.close();
    }

    @Test
    void thePositionFollowsSkippedEventsOnlyWhileAllIsCommitted() throws Exception {
        subscribe("1-5-0");
        assertEquals("1-5-0", node.read().getAck().getPosition());
        node.write(FakeNode.events("1-7-0", 6, 7));
        consumer.commit(poll(6));
        poll(7);
        node.write(FakeNode.events("1-8-0"));
        node.write(FakeNode.events("1-9-0", 9));
        poll(9);
        assertEquals("1-6-0", close());
    }

    @Test
    void aReconnectContinuesAfterTheDeliveredEventAndRepeatsNone() throws Exception {
        subscribe("1-3-0", 1, 2, 3);
        poll(1);
        Subscribe again = reconnect();
        assertEquals("1-1-0@1", again.getAfter() + "@" + again.getAfterEpoch());
        node.write(FakeNode.events("1-3-0", 1, 2, 3));
        consumer.commit(poll(2));
        assertEquals("1-2-0", close());
    }

    @Test
    void aReconnectBeforeTheFirstPollKeepsTheStart() throws Exception {
        subscribe("1-2-0", 1, 2);
        assertEquals("1-1-0", reconnect().getAfter());
        poll(1);
    }

    @Test
    void aReconnectToALogThatWasEmptyStartsWithItsFirstEvent() throws Exception {
        subscribe("");
        assertTrue(reconnect().getFromFirst());
    }

    @Test
    void closeSubscribesAgainForACommitThatTheNodeWouldIgnore() throws Exception {
        subscribe("1-2-0", 1, 2);
        Batch first = poll(1);
        poll(2);
        assertEquals("1-2-0", reconnect().getAfter());
        consumer.commit(first);
        FutureTask<String> closing = FakeNode.inThread(() -> {
            assertEquals("", node.lastAck());
            node.write(FakeNode.events(reconnect().getAfter()));
            return node.lastAck();
        });
        consumer.close();
        assertEquals("1-1-0", closing.get());
    }

    @Test
    void aRollbackFollowsTheEarlierEventsAndVoidsTheirCommits() throws Exception {
        subscribe("1-2-0", 1, 2);
        node.fail(ErrorCode.ERROR_TAKEN_BACK, "1-1-0");
        node.lastAck();
        poll(1);
        Batch removed = poll(2);
        assertEquals("1-1-0@1", assertThrows(RollbackException.class, () -> poll(0)).position().toString());
        consumer.commit(removed);
        assertEquals("1-1-0", reconnect().getAfter());
        node.write(FakeNode.events("1-2-0", 2));
        poll(2);
        assertEquals("", close());
    }

    @Test
    void aFailoverWhileSkippingKnownEventsMakesTheNodeVerifyThePositionAgain() throws Exception {
        builder.after(Position.parse("1-5-0"));
        subscribe("1-1-0", 1);
        ServerFrame.Builder replaced = FakeNode.events("2-6-0", 4, 6);
        replaced.getEventsBuilder().setEpoch(2);
        node.write(replaced);
        assertEquals("", node.lastAck());
        Subscribe again = reconnect();
        assertEquals("1-5-0@1", again.getAfter() + "@" + again.getAfterEpoch());
        node.fail(ErrorCode.ERROR_TAKEN_BACK, "1-2-0");
        assertThrows(RollbackException.class, () -> poll(0));
    }

    @Test
    void aConsumerThatHasLostItsShareTakesAnotherWithoutItsOldPositions() throws Exception {
        builder.anyShare(2);
        subscribe("1-5-0", 5);
        Batch old = poll(5);
        node.fail(ErrorCode.ERROR_SUBSCRIPTION_IN_USE, "");
        assertEquals("", reconnect().getAfter());
        node.write(FakeNode.events("1-9-0", 2));
        poll(2);
        consumer.commit(old);
        assertEquals(OptionalInt.of(1), consumer.share());
        assertEquals("", close());
    }

    @Test
    void aFailedBatchIsHandledAgainAndAHandlerCanClose() throws Exception {
        subscribe("1-2-0", 1, 2);
        assertThrows(IOException.class, () -> consumer.run(batch -> {
            throw new IOException();
        }));
        FutureTask<String> ack = FakeNode.inThread(node::lastAck);
        consumer.run(batch -> consumer.close());
        assertEquals("1-1-0", ack.get());
    }

    @Test
    void anInterruptOrAnotherThreadsCloseEndsPoll() throws Exception {
        subscribe("");
        Thread.currentThread().interrupt();
        assertThrows(InterruptedException.class, () -> poll(0));
        FutureTask<?> polling = FakeNode.inThread(() -> assertThrows(ClosedException.class, () -> poll(0)));
        consumer.close();
        polling.get();
    }
}
