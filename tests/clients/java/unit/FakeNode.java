package sluice.client;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import sluice.client.internal.EventProto;
import sluice.client.internal.Threads;
import sluice.client.internal.WireProto;
import sluice.client.internal.WireProto.ClientFrame;
import sluice.client.internal.WireProto.ErrorCode;
import sluice.client.internal.WireProto.Events;
import sluice.client.internal.WireProto.Freshness;
import sluice.client.internal.WireProto.Reason;
import sluice.client.internal.WireProto.ServerFrame;
import sluice.client.internal.WireProto.Welcome;

/** A node on the loopback interface whose every frame is scripted by the test. It has one connection at a time. */
final class FakeNode implements AutoCloseable {
    static final Welcome WELCOME = Welcome.newBuilder().setProtocol(1).setFrameBytesMax(65_536).setBatchEventsMax(1024)
        .setKnowsCancels(true).setKnowsGroups(true).setEpoch(1).setFreshness(Freshness.getDefaultInstance()).build();

    private final ServerSocket listener;
    private Socket socket = new Socket();

    FakeNode() {
        try {
            listener = new ServerSocket(0, 8, InetAddress.getByName("127.0.0.1"));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    static <T> FutureTask<T> inThread(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        Threads.create("test", task::run).start();
        return task;
    }

    static Trade trade(int id) {
        return Trade.builder("feed", "AAPL").id(Integer.toString(id)).price(BigDecimal.TEN).size(1).build();
    }

    /** Returns a receipt with one reason for each event. */
    static WireProto.Receipt receipt(long request, Reason... reasons) {
        WireProto.Receipt.Builder receipt = WireProto.Receipt.newBuilder().setRequest(request).setIndex(9);
        for (int i = 0; i < reasons.length; i++) {
            if (reasons[i] != Reason.REASON_NONE) {
                receipt.addExceptionsBuilder().setPosition(i).setReason(reasons[i]).getFirstBuilder().setIndex(3);
            }
        }
        int duplicates = Collections.frequency(List.of(reasons), Reason.DUPLICATE);
        return receipt.setAccepted(reasons.length - receipt.getExceptionsCount()).setDuplicates(duplicates)
            .setRefused(receipt.getExceptionsCount() - duplicates).build();
    }

    /** Returns a frame with one event in each of these records. */
    static ServerFrame.Builder events(String position, int... indexes) {
        Events.Builder events = Events.newBuilder().setPosition(position).setEpoch(1);
        for (int index : indexes) {
            events.addEvents(trade(index).message.toBuilder().setTimestampNs(1)
                .setEnrichment(EventProto.Enrichment.newBuilder().setIngestionId("1-" + index + "-0")));
        }
        return ServerFrame.newBuilder().setEvents(events);
    }

    String address() {
        return "127.0.0.1:" + listener.getLocalPort();
    }

    /** Drops the current connection, and welcomes the next connection. */
    void accept() throws IOException {
        socket.close();
        socket = listener.accept();
        assertTrue(read().hasHello());
        write(ServerFrame.newBuilder().setWelcome(WELCOME));
    }

    /** Welcomes a further connection with this type, and waits until the client has closed that one. */
    void tellTypes(WireProto.TypeName.Builder type) throws IOException {
        try (Socket other = listener.accept()) {
            assertTrue(ClientFrame.parseDelimitedFrom(other.getInputStream()).hasHello());
            ServerFrame.newBuilder().setWelcome(WELCOME.toBuilder().addTypes(type)).build()
                .writeDelimitedTo(other.getOutputStream());
            other.getInputStream().readAllBytes();
        }
    }

    /** Returns the next frame that is not a ping, or null at the end of the connection. */
    ClientFrame read() throws IOException {
        ClientFrame frame = ClientFrame.parseDelimitedFrom(socket.getInputStream());
        return frame != null && frame.hasPing() ? read() : frame;
    }

    void write(ServerFrame.Builder frame) throws IOException {
        frame.build().writeDelimitedTo(socket.getOutputStream());
    }

    void fail(ErrorCode code, String position) throws IOException {
        write(ServerFrame.newBuilder().setError(WireProto.Error.newBuilder().setCode(code).setPosition(position)));
    }

    /** Reads a batch, and gives the same result to all its events. */
    EventProto.EventBatch respond(Reason reason) throws IOException {
        WireProto.Batch batch = read().getBatch();
        Reason[] reasons = Collections.nCopies(batch.getBatch().getEventsCount(), reason).toArray(Reason[]::new);
        write(ServerFrame.newBuilder().setReceipt(receipt(batch.getRequest(), reasons)));
        return batch.getBatch();
    }

    /** Reads until the client disconnects, and returns its last Ack, or an empty string. */
    String lastAck() throws IOException {
        String position = "";
        for (ClientFrame frame = read(); frame != null; frame = read()) {
            position = frame.getAck().getPosition();
        }
        socket.close();
        return position;
    }

    void disconnect() throws IOException {
        socket.close();
    }

    @Override
    public void close() throws IOException {
        socket.close();
        listener.close();
    }
}
