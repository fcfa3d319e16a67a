package sluice.client.internal;

import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.net.ProtocolException;

/** Splits a stream into varint-delimited frames. Unlike parseDelimitedFrom, it can continue after a read timeout. */
public final class FrameReader {
    private static final int LENGTH_BYTES_MAX = 3; // up to 2 MiB; a node's largest frame has 256 KiB

    private final InputStream in;
    private int length;
    private int lengthBytes;
    private byte[] frame; // null until the length is complete
    private int filled;

    public FrameReader(InputStream in) {
        this.in = in;
    }

    /** Reads from the stream once. Returns the frame if it is complete now, and null otherwise. */
    public byte[] advance() throws IOException {
        if (frame == null) {
            int next = checkEnd(in.read());
            length |= (next & 0x7f) << 7 * lengthBytes;
            lengthBytes++;
            if (next < 0x80) {
                frame = new byte[length];
            } else if (lengthBytes == LENGTH_BYTES_MAX) {
                throw new ProtocolException("the server sent an oversized frame");
            }
        } else {
            filled += checkEnd(in.read(frame, filled, length - filled));
        }
        if (frame == null || filled < length) {
            return null;
        }
        byte[] complete = frame;
        frame = null;
        length = 0;
        lengthBytes = 0;
        filled = 0;
        return complete;
    }

    private static int checkEnd(int result) throws EOFException {
        if (result < 0) {
            throw new EOFException("the server closed the connection");
        }
        return result;
    }
}
