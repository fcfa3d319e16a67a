package sluice.client.internal;

import com.google.protobuf.ByteString;
import java.util.Base64;
import java.util.HexFormat;
import sluice.client.errors.DataException;

/** The text form of event ids. The HTTP API and the other clients use the same form. */
public final class Ids {
    private Ids() { }

    public static ByteString parse(String text) {
        if (!hasPrefix(text)) {
            return ByteString.copyFromUtf8(Values.text(text));
        }
        String rest = text.substring(text.indexOf(':') + 1);
        if (rest.isEmpty()) {
            throw new DataException("the id '" + text + "' is only a prefix", false);
        }
        if (text.startsWith("text:")) {
            return ByteString.copyFromUtf8(Values.text(rest));
        }
        try {
            return ByteString.copyFrom(text.startsWith("hex:") ? HexFormat.of().parseHex(rest) : parseBase64(rest));
        } catch (IllegalArgumentException e) {
            throw new DataException("cannot decode the id '" + text + "': " + e.getMessage(), false);
        }
    }

    public static String format(ByteString id) {
        String plain = id.toStringUtf8();
        boolean isPlain = id.isValidUtf8() && !hasPrefix(plain) && plain.chars().noneMatch(Character::isISOControl);
        return isPlain ? plain : "hex:" + HexFormat.of().formatHex(id.toByteArray());
    }

    private static boolean hasPrefix(String text) {
        return text.startsWith("hex:") || text.startsWith("base64:") || text.startsWith("text:");
    }

    /** Java's decoder ignores surplus bits, which would make different ids equal. */
    private static byte[] parseBase64(String text) {
        byte[] bytes = Base64.getDecoder().decode(text);
        if (!Base64.getEncoder().encodeToString(bytes).equals(text)) {
            throw new IllegalArgumentException("invalid padding");
        }
        return bytes;
    }
}
