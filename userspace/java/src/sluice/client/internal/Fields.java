package sluice.client.internal;

import com.google.protobuf.ByteString;
import com.google.protobuf.CodedInputStream;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.WireFormat;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/**
 * Selects fields of a serialized message without parsing them. Generated code cannot do that: it rejects a whole
 * message for one invalid field, and does not keep the original bytes.
 */
public final class Fields {
    private Fields() { }

    /** Returns the non-empty values of a length-delimited field. */
    public static List<ByteString> get(ByteString message, int number) throws IOException {
        List<ByteString> values = new ArrayList<>();
        CodedInputStream in = message.newCodedInput();
        for (int tag = in.readTag(); tag != 0; tag = in.readTag()) {
            if (tag == (number << 3 | WireFormat.WIRETYPE_LENGTH_DELIMITED)) {
                values.add(in.readBytes());
            } else {
                skip(in, tag);
            }
        }
        values.removeIf(ByteString::isEmpty);
        return values;
    }

    /** Returns the message without a field. */
    public static ByteString without(ByteString message, int number) throws IOException {
        ByteString rest = ByteString.EMPTY;
        CodedInputStream in = message.newCodedInput();
        int keptFrom = 0;
        while (!in.isAtEnd()) {
            int start = in.getTotalBytesRead();
            int tag = in.readTag();
            skip(in, tag);
            if (WireFormat.getTagFieldNumber(tag) == number) {
                rest = rest.concat(message.substring(keptFrom, start));
                keptFrom = in.getTotalBytesRead();
            }
        }
        return rest.concat(message.substring(keptFrom));
    }

    /** Rejects groups, as the nodes do. Some releases of protobuf-java skip them with unlimited recursion. */
    private static void skip(CodedInputStream in, int tag) throws IOException {
        int type = WireFormat.getTagWireType(tag);
        if (type == WireFormat.WIRETYPE_START_GROUP || type == WireFormat.WIRETYPE_END_GROUP) {
            throw new InvalidProtocolBufferException("the message contains a group");
        }
        in.skipField(tag);
    }
}
