package sluice.client;

import com.google.protobuf.CodedOutputStream;
import java.util.function.IntSupplier;
import sluice.client.errors.SluiceException;
import sluice.client.internal.EventProto;

/** An event in a producer's window, and the future of its receipt. The Outbox's lock guards the fields. */
final class Pending extends GuardedFuture<Receipt> {
    final Thread caller = Thread.currentThread();
    final int size; // in a batch, including tag and length
    byte[] bytes; // null once the event is settled
    IntSupplier typeNumber; // the present one of its type's name, or 0; null if the event has no such name
    long sequence;
    long acceptedAt;
    boolean isInFlight;
    boolean mayBeStored; // by an earlier attempt
    Receipt receipt;
    SluiceException failure;

    Pending(byte[] bytes, Thread callbackThread) {
        super(callbackThread);
        this.bytes = bytes;
        size = CodedOutputStream.computeByteArraySize(EventProto.EventBatch.EVENTS_FIELD_NUMBER, bytes);
    }

    /** Returns whether the result is known. The future completes later, in publish(). */
    boolean isSettled() {
        return bytes == null;
    }

    /** Renews the type's number, which a failover can change. Returns false if the type's name is gone. */
    boolean renewType() {
        if (typeNumber == null) {
            return true;
        }
        bytes[1] = (byte) typeNumber.getAsInt(); // the type is the first field, and its number takes one byte
        return bytes[1] != 0;
    }

    void succeed(Receipt result) {
        assert !isSettled();
        receipt = result;
        bytes = null;
    }

    void fail(SluiceException result) {
        assert !isSettled();
        failure = result;
        bytes = null;
    }

    /** Completes the future, which runs the program's callbacks. The caller must hold no lock. */
    void publish() {
        if (failure == null) {
            complete(receipt);
        } else {
            completeExceptionally(failure);
        }
    }
}
