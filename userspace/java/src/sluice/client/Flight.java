package sluice.client;

import com.google.protobuf.CodedOutputStream;
import com.google.protobuf.WireFormat;
import java.io.IOException;
import java.net.ProtocolException;
import java.util.List;
import sluice.client.internal.EventProto;
import sluice.client.internal.WireProto;
import sluice.client.internal.WireProto.ClientFrame;
import sluice.client.internal.WireProto.Reason;

/**
 * A batch that is waiting for its receipt. {@code bytes} is the sum of the events' sizes. {@code payloads} has the
 * events' bytes until encode(), so that the writer needs no lock, although an event may expire meanwhile.
 */
record Flight(long request, List<Pending> events, List<byte[]> payloads, int bytes, long sentAt) {
    /** The most that a frame adds to its events. */
    static final int OVERHEAD_BYTES = 32;

    /** Returns the delimited ClientFrame. Generated code would have to parse the events, and serialize them again. */
    byte[] encode(WireProto.Durability durability) {
        WireProto.Batch head = WireProto.Batch.newBuilder().setRequest(request).setDurability(durability).build();
        int batchBytes = head.getSerializedSize() + 1 + delimited(bytes);
        int frameBytes = 1 + delimited(batchBytes);
        byte[] frame = new byte[delimited(frameBytes)];
        CodedOutputStream out = CodedOutputStream.newInstance(frame);
        try {
            out.writeUInt32NoTag(frameBytes);
            out.writeTag(ClientFrame.BATCH_FIELD_NUMBER, WireFormat.WIRETYPE_LENGTH_DELIMITED);
            out.writeUInt32NoTag(batchBytes);
            head.writeTo(out);
            out.writeTag(WireProto.Batch.BATCH_FIELD_NUMBER, WireFormat.WIRETYPE_LENGTH_DELIMITED);
            out.writeUInt32NoTag(bytes);
            for (byte[] payload : payloads) {
                out.writeByteArray(EventProto.EventBatch.EVENTS_FIELD_NUMBER, payload);
            }
        } catch (IOException e) {
            throw new AssertionError("the frame's size was miscalculated", e);
        }
        out.checkNoSpaceLeft();
        payloads.clear();
        return frame;
    }

    private static int delimited(int length) {
        return CodedOutputStream.computeUInt32SizeNoTag(length) + length;
    }

    /** Returns each event's exception, or null for an accepted event. Rejects a receipt that is inconsistent. */
    WireProto.Exception[] outcomes(WireProto.Receipt receipt) throws ProtocolException {
        if (!isRefusedWhole(receipt)) {
            return separateOutcomes(receipt);
        }
        // `stored` has the active region's results. Its refusals count, but its successes lack the durability.
        WireProto.Exception[] outcomes = receipt.hasStored() ? separateOutcomes(receipt.getStored())
            : new WireProto.Exception[events.size()];
        for (int i = 0; i < outcomes.length; i++) {
            if (outcomes[i] == null || outcomes[i].getReason() == Reason.DUPLICATE) {
                outcomes[i] = receipt.getExceptions(0);
            }
        }
        return outcomes;
    }

    private boolean isRefusedWhole(WireProto.Receipt receipt) {
        if (receipt.getExceptionsCount() != 1 || receipt.getRefused() != events.size()) {
            return false;
        }
        Reason reason = receipt.getExceptions(0).getReason();
        return reason == Reason.BATCH_TOO_LARGE || reason == Reason.REGION_UNREACHABLE;
    }

    private WireProto.Exception[] separateOutcomes(WireProto.Receipt receipt) throws ProtocolException {
        WireProto.Exception[] outcomes = new WireProto.Exception[events.size()];
        int duplicates = 0;
        for (WireProto.Exception exception : receipt.getExceptionsList()) {
            int at = exception.getPosition();
            check(at >= 0 && at < outcomes.length && outcomes[at] == null && exception.getReasonValue() != 0);
            outcomes[at] = exception;
            if (exception.getReason() == Reason.DUPLICATE) {
                check(exception.getFirst().getIndex() != 0);
                duplicates++;
            }
        }
        check(receipt.getDuplicates() == duplicates);
        check(receipt.getRefused() == receipt.getExceptionsCount() - duplicates);
        check(receipt.getAccepted() == outcomes.length - receipt.getExceptionsCount());
        check(receipt.getAccepted() == 0 || receipt.getIndex() != 0);
        return outcomes;
    }

    private static void check(boolean condition) throws ProtocolException {
        if (!condition) {
            throw new ProtocolException("a receipt does not match its batch");
        }
    }
}
