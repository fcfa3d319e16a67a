package sluice.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.google.protobuf.ByteString;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import sluice.client.errors.ClosedException;
import sluice.client.errors.ConfigException;
import sluice.client.errors.RetentionException;
import sluice.client.internal.WireProto.Ack;
import sluice.client.internal.WireProto.ClientFrame;
import sluice.client.internal.WireProto.ErrorCode;
import sluice.client.internal.WireProto.Events;
import sluice.client.internal.WireProto.ServerFrame;
import sluice.client.internal.WireProto.Subscribe;

/** A member of a group against a scripted node. Each frame has one event, of share 3. */
class MemberTest {
    private static final ByteString SHARE = ByteString.copyFrom(new byte[] {3});

    private final FakeNode node = new FakeNode();
    private final SluiceConsumer.Builder builder =
        SluiceConsumer.builder().addresses(node.address()).group("test").maxBatchEvents(1);
    private SluiceConsumer member;
    private Batch first;

    private Subscribe join() throws Exception {
        FutureTask<SluiceConsumer> task = FakeNode.inThread(builder::subscribe);
        Subscribe request = admit("a");
        member = task.get();
        return request;
    }

    private Subscribe admit(String generation) throws IOException {
        node.accept();
        Subscribe request = node.read().getSubscribe();
        assign(generation);
        return request;
    }

    private void assign(String generation) throws IOException {
        ServerFrame.Builder frame = FakeNode.events("");
        frame.getEventsBuilder().getAssignmentBuilder().setGeneration(generation).addGrantedBuilder().setShare(3);
        node.write(frame);
    }

    private void send(int index) throws IOException {
        ServerFrame.Builder frame = FakeNode.events("1-" + index + "-0", index);
        frame.getEventsBuilder().setEventShares(SHARE);
        node.write(frame);
    }

    private void sendMissed() throws IOException {
        ServerFrame.Builder frame = FakeNode.events("1-8-0");
        frame.getEventsBuilder().getMissedBuilder().setShares(SHARE);
        node.write(frame);
    }

    private Batch poll() throws InterruptedException {
        return member.poll(Duration.ofDays(1));
    }

    /** Returns the commits and the answers to revocations, until the connection ends. */
    private List<String> acks() throws IOException {
        List<String> seen = new ArrayList<>();
        for (ClientFrame frame = node.read(); frame != null; frame = node.read()) {
            Ack ack = frame.getAck();
            if (!ack.getGeneration().isEmpty()) {
                seen.add(ack.getGeneration() + " " + (ack.getRevoked() ? "revoked" : ack.getPosition()));
            }
        }
        node.disconnect();
        return seen;
    }

    private List<String> close() throws Exception {
        FutureTask<List<String>> seen = FakeNode.inThread(this::acks);
        member.close();
        return seen.get();
    }

    @AfterEach
    void closeNode() throws IOException {
        node.close();
    }

    @Test
    void onRevokeCanCommitAndALaterCommitIsNotSent() throws Exception {
        builder.onRevoke(assignment -> member.commit(first));
        join();
        send(1);
        send(2);
        node.write(ServerFrame.newBuilder().setEvents(Events.newBuilder().setRevoke(true)));
        assign("b");
        send(2);
        first = poll();
        Batch second = poll();
        assertEquals(3, poll().events().get(0).share());
        member.commit(second);
        assertEquals(List.of("a 1-1-0", "a revoked"), close());
        assertThrows(ClosedException.class, () -> member.commit(second));
    }

    @Test
    void thePositionPassesMissedEventsOnlyWhenAllBatchesAreCommitted() throws Exception {
        for (boolean commits : List.of(false, true)) {
            join();
            send(1);
            sendMissed();
            first = poll();
            assertEquals(List.of(3), assertThrows(RetentionException.class, this::poll).shares());
            if (commits) {
                member.commit(first);
            }
            assertEquals(commits ? List.of("a 1-8-0") : List.of(), close());
        }
    }

    @Test
    void aLostConnectionDropsTheReadAheadButKeepsTheCommitAndAReportOfMissedEvents() throws Exception {
        builder.onRevoke(assignment -> member.commit(first));
        Subscribe.Builder expected = join().toBuilder();
        send(1);
        first = poll();
        send(2);
        sendMissed();
        node.fail(ErrorCode.ERROR_MEMBER_STALLED, "");
        acks();
        assertThrows(RetentionException.class, this::poll);
        FutureTask<Batch> next = FakeNode.inThread(this::poll);
        expected.getGroupBuilder().setGeneration("a").setCommitted("1-1-0");
        assertEquals(expected.build(), admit("b"));
        send(9);
        assertEquals(9, next.get().position().index());
        assertEquals(List.of(), close());
    }

    @Test
    void closeDeliversACommitWhoseConnectionIsLost() throws Exception {
        join();
        send(1);
        first = poll();
        node.fail(ErrorCode.ERROR_MEMBER_STALLED, "");
        acks();
        member.commit(first);
        FutureTask<String> committed = FakeNode.inThread(() -> admit("b").getGroup().getCommitted() + acks());
        member.close();
        assertEquals("1-1-0[]", committed.get());
    }

    @Test
    void aMemberWhoseOnAssignFailsLeavesWithoutACommit() throws Exception {
        IOException outdated = new IOException("outdated");
        builder.onAssign(assignment -> {
            throw outdated;
        });
        join();
        node.write(FakeNode.events("1-5-0"));
        FutureTask<List<String>> seen = FakeNode.inThread(this::acks);
        assertSame(outdated, assertThrows(ClosedException.class, () -> member.run(batch -> { })).getCause());
        assertEquals(List.of(), seen.get());
        assertThrows(ClosedException.class, this::poll);
    }

    @Test
    void aBatchGrowsBeyondTwoFramesAndItsLastFrameStaysUnfinished() throws Exception {
        builder.maxBatchEvents(3).maxBatchWait(Duration.ofSeconds(200));
        join();
        FutureTask<Batch> next = FakeNode.inThread(this::poll);
        send(1);
        for (int finished = 1; finished <= 2; finished++) {
            send(finished + 1);
            assertEquals(finished, node.read().getAck().getFinished());
        }
        assertEquals(3, next.get().events().size());
        new Thread(member::close).start();
        assertNull(node.read());
    }

    @Test
    void optionsThatExcludeAGroupAreRefused() {
        for (SluiceConsumer.Builder wrong : List.of(SluiceConsumer.builder().untilNow(),
            SluiceConsumer.builder().share(0, 2), SluiceConsumer.builder().after(Position.parse("1-2-3")),
            SluiceConsumer.builder().stallTimeout(Duration.ZERO))) {
            assertThrows(ConfigException.class, wrong.addresses(node.address()).group("test")::subscribe);
        }
        assertThrows(ConfigException.class, () -> SluiceConsumer.builder().lastGeneration("1-2-0"));
    }
}
