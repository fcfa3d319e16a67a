package sluice.client;

import com.google.protobuf.ByteString;
import com.google.protobuf.CodedOutputStream;
import com.google.protobuf.MessageLite;
import java.io.IOException;
import java.util.Objects;
import sluice.client.errors.DataException;
import sluice.client.internal.EventProto;
import sluice.client.internal.Values;

/** An event of a type that you have registered, for example with {@code sluice schema set}. */
public final class CustomEvent extends Event {
    final String typeName; // null if the message has the type's number

    private final EventProto.Custom detail;

    CustomEvent(EventProto.Event message, String typeName) {
        super(message);
        this.typeName = typeName;
        detail = message.getCustom();
    }

    /** Returns a builder for a type from 64 to 127. The symbol may be empty. */
    public static Builder builder(int type, String source, String symbol) {
        return new Builder(type, null, source, symbol);
    }

    /** Returns a builder for the type with this name. {@link #type()} is 0, and a producer looks up the number. */
    public static Builder builder(String typeName, String source, String symbol) {
        return new Builder(0, Objects.requireNonNull(typeName), source, symbol);
    }

    /** Returns the name of the body's format. */
    public String schema() {
        return detail.getSchema();
    }

    /** Returns the body. */
    public byte[] body() {
        return detail.getBody().toByteArray();
    }

    /** Throws a {@link DataException} if the event has only the name of its type. */
    @Override
    public byte[] toByteArray() {
        if (typeName != null) {
            throw new DataException("only a SluiceProducer knows the number of the type " + typeName, false);
        }
        return super.toByteArray();
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof CustomEvent event && super.equals(event) && Objects.equals(typeName, event.typeName);
    }

    @Override
    public int hashCode() {
        return super.hashCode() + Objects.hashCode(typeName);
    }

    /** The fields of a new {@link CustomEvent}. */
    public static final class Builder extends Event.Builder<Builder> {
        private final EventProto.Custom.Builder detail = EventProto.Custom.newBuilder();
        private final String typeName;

        private Builder(int type, String typeName, String source, String symbol) {
            super(type, source, symbol);
            this.typeName = typeName;
        }

        /** Sets the name of the body's format. */
        public Builder schema(String value) {
            detail.setSchema(Values.text(value));
            return this;
        }

        /** Sets the body. */
        public Builder body(byte[] value) {
            detail.setBody(ByteString.copyFrom(value));
            return this;
        }

        /** Sets the body to your own message. Its maps are sorted, so that another process sends the same bytes. */
        public Builder body(MessageLite value) {
            byte[] bytes = new byte[value.getSerializedSize()];
            CodedOutputStream out = CodedOutputStream.newInstance(bytes);
            out.useDeterministicSerialization();
            try {
                value.writeTo(out);
            } catch (IOException e) {
                throw new DataException("the message cannot be serialized: " + e.getMessage(), false);
            }
            return body(bytes);
        }

        /** Returns the event, or throws a {@link DataException} if a value cannot be stored exactly. */
        public CustomEvent build() {
            message.setCustom(detail);
            return new CustomEvent(finish(), typeName);
        }
    }
}
