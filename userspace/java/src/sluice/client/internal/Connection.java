package sluice.client.internal;

import com.google.protobuf.InvalidProtocolBufferException;
import java.io.BufferedInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ProtocolException;
import java.net.Socket;
import java.net.SocketTimeoutException;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import sluice.client.internal.WireProto.ClientFrame;
import sluice.client.internal.WireProto.ServerFrame;
import sluice.client.internal.WireProto.Welcome;

/** A blocking connection to a node. One thread may read while another writes, and any thread may close it. */
public final class Connection implements AutoCloseable {
    /** How long a node that owes a response may be silent. */
    public static final int SILENCE_MS = 10_000;
    private static final int CONNECT_MS = 5000;

    private final Address address;
    private final Socket tcp = new Socket();
    private Socket stream = tcp;
    private InputStream in;
    private FrameReader frames;
    private Welcome welcome;
    private long silentMs;

    Connection(Address address) {
        this.address = address;
    }

    void connect(InetAddress ip) throws IOException {
        tcp.connect(new InetSocketAddress(ip, address.port()), CONNECT_MS);
        tcp.setTcpNoDelay(true);
        tcp.setKeepAlive(true);
    }

    /** Does the TLS handshake, if {@code tls} is not null, and waits for the Welcome. The caller limits the time. */
    void greet(SSLContext tls, ClientFrame hello) throws IOException {
        if (tls != null) {
            SSLSocket secure = (SSLSocket) tls.getSocketFactory()
                .createSocket(tcp, address.host(), address.port(), true);
            secure.setEnabledProtocols(new String[] {"TLSv1.3"});
            stream = secure;
            secure.startHandshake();
        }
        in = new BufferedInputStream(stream.getInputStream());
        frames = new FrameReader(in);
        write(hello);
        try {
            welcome = parse(read()).getWelcome();
        } catch (InvalidProtocolBufferException e) {
            welcome = Welcome.getDefaultInstance();
        }
        if (welcome.getProtocol() != 1) {
            throw new ProtocolException("the server does not speak Sluice's protocol; is this the port for events?");
        }
        tcp.setSoTimeout(AwakeClock.TICK_MS);
    }

    /** Parses a frame. Throws a NodeError for an Error frame. */
    public static ServerFrame parse(byte[] bytes) throws IOException {
        ServerFrame frame = ServerFrame.parseFrom(bytes);
        if (frame.hasError()) {
            throw new NodeError(frame.getError());
        }
        return frame;
    }

    public Address address() {
        return address;
    }

    public Welcome welcome() {
        return welcome;
    }

    /** Returns the next frame, or null if nothing arrives for one tick. */
    public byte[] read() throws IOException {
        try {
            byte[] frame;
            do {
                frame = frames.advance();
                silentMs = 0;
            } while (frame == null);
            return frame;
        } catch (SocketTimeoutException e) {
            silentMs += AwakeClock.TICK_MS;
            return null;
        }
    }

    /** Returns how long read() has waited since the last byte. A pause of this process counts as one tick at most. */
    public long silentMs() {
        return silentMs;
    }

    /** Returns whether read() has consumed all that has arrived. */
    public boolean isDrained() throws IOException {
        return in.available() == 0 && tcp.getInputStream().available() == 0;
    }

    public void write(ClientFrame frame) throws IOException {
        frame.writeDelimitedTo(stream.getOutputStream());
    }

    public void write(byte[] delimitedFrame) throws IOException {
        stream.getOutputStream().write(delimitedFrame);
    }

    /**
     * Waits until the node has read all output and has closed the connection. Closing a socket with unread input would
     * reset the connection, and could discard that output. The caller limits the time.
     */
    public void finish() throws IOException {
        tcp.shutdownOutput();
        tcp.setSoTimeout(0);
        tcp.getInputStream().transferTo(OutputStream.nullOutputStream());
    }

    /** Ends blocked reads and writes. Closes only the TCP socket, since SSLSocket.close() waits for a blocked write. */
    @Override
    public void close() {
        try {
            tcp.close();
        } catch (IOException e) {
            Log.debug("cannot close the connection to " + address + ": " + Log.describe(e));
        }
    }
}
