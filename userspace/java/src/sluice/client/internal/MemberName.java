package sluice.client.internal;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import sluice.client.errors.ConfigException;

/** The name under which operators see a member of a group. */
public final class MemberName {
    private static final int BYTES_MAX = 80;
    private static final int HOST_BYTES_MAX = 64;

    private MemberName() { }

    public static String check(String name) {
        if (Values.text(name).getBytes(StandardCharsets.UTF_8).length > BYTES_MAX || name.indexOf(0) >= 0) {
            throw new ConfigException("memberName has at most " + BYTES_MAX + " bytes, and no NUL");
        }
        return name;
    }

    /** Returns the default, HOST/PID. */
    public static String ofProcess() {
        CharBuffer host = CharBuffer.wrap(host());
        StandardCharsets.UTF_8.newEncoder().encode(host, ByteBuffer.allocate(HOST_BYTES_MAX), true);
        return host.flip() + "/" + ProcessHandle.current().pid();
    }

    /** Asks Linux first, because getLocalHost() also resolves the name, which can be slow or fail. */
    private static String host() {
        try {
            Path file = Path.of("/proc/sys/kernel/hostname");
            return Files.isReadable(file) ? Files.readAllLines(file).get(0) : InetAddress.getLocalHost().getHostName();
        } catch (IOException e) {
            return "unknown";
        }
    }
}
