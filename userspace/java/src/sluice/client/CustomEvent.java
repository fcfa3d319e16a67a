package sluice.client;

import com.google.protobuf.ByteString;
import sluice.client.errors.DataException;
import sluice.client.internal.EventProto;
import sluice.client.internal.Values;

/** An event of a type that you have registered, for example with {@code sluice config set type.news 64}. */
public final class CustomEvent extends Event {
    private final EventProto.Custom detail;

    CustomEvent(EventProto.Event message) {
        super(message);
        detail = message.getCustom();
    }

    /** Returns a builder for a type from 64 to 127. The symbol may be empty. */
    public static Builder builder(int type, String source, String symbol) {
        return new Builder(type, source, symbol);
    }

    /** Returns the name of the body's format. */
    public String schema() {
        return detail.getSchema();
    }

    /** Returns the body. */
    public byte[] body() {
        return detail.getBody().toByteArray();
    }

    /** The fields of a new {@link CustomEvent}. */
    public static final class Builder extends Event.Builder<Builder> {
        private final EventProto.Custom.Builder detail = EventProto.Custom.newBuilder();

        private Builder(int type, String source, String symbol) {
            super(type, source, symbol);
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

        /** Returns the event, or throws a {@link DataException} if a value cannot be stored exactly. */
        public CustomEvent build() {
            message.setCustom(detail);
            return new CustomEvent(finish());
        }
    }
}
