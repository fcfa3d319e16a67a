package sluice.client;

import java.math.BigDecimal;
import java.time.Instant;
import java.util.Objects;
import java.util.Optional;
import sluice.client.errors.DataException;
import sluice.client.internal.EventProto;
import sluice.client.internal.Values;

/** The best bid and ask of a symbol. */
public final class Quote extends Event {
    private final EventProto.Quote detail;

    Quote(EventProto.Event message) {
        super(message);
        detail = message.getQuote();
    }

    /** Returns a builder for an event of a source, such as {@code my-feed}, and a symbol. */
    public static Builder builder(String source, String symbol) {
        return new Builder(source, symbol);
    }

    /** Returns the bid's price. */
    public BigDecimal bidPrice() {
        return BigDecimal.valueOf(detail.getBidPrice(), detail.getPriceScale());
    }

    /** Returns the bid's size. */
    public BigDecimal bidSize() {
        return Values.size(detail.getBidSize(), detail.getSizeScale());
    }

    /** Returns the ask's price. */
    public BigDecimal askPrice() {
        return BigDecimal.valueOf(detail.getAskPrice(), detail.getPriceScale());
    }

    /** Returns the ask's size. */
    public BigDecimal askSize() {
        return Values.size(detail.getAskSize(), detail.getSizeScale());
    }

    /** Returns the bid's venue. */
    public String bidVenue() {
        return detail.getBidVenue();
    }

    /** Returns the ask's venue. */
    public String askVenue() {
        return detail.getAskVenue();
    }

    /** Returns the conditions, one character each. */
    public String conditions() {
        return detail.getConditions();
    }

    /** Returns the feed's sequence number, which is unsigned. */
    public long sequence() {
        return detail.getSequence();
    }

    /** Returns the currency's ISO 4217 code. */
    public String currency() {
        return detail.getCurrency();
    }

    /** Returns the venue's timestamp. */
    public Optional<Instant> venueTime() {
        return Values.optionalInstant(detail.getVenueTimestampNs());
    }

    /** The fields of a new {@link Quote}. */
    public static final class Builder extends Event.Builder<Builder> {
        private final EventProto.Quote.Builder detail = EventProto.Quote.newBuilder();
        private BigDecimal bidPrice;
        private BigDecimal bidSize;
        private BigDecimal askPrice;
        private BigDecimal askSize;

        private Builder(String source, String symbol) {
            super(EventProto.EventType.QUOTE_VALUE, source, symbol);
        }

        /** Sets the bid's price. */
        public Builder bidPrice(BigDecimal value) {
            bidPrice = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the bid's size. */
        public Builder bidSize(BigDecimal value) {
            bidSize = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the bid's size in whole units. */
        public Builder bidSize(long value) {
            return bidSize(BigDecimal.valueOf(value));
        }

        /** Sets the ask's price. */
        public Builder askPrice(BigDecimal value) {
            askPrice = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the ask's size. */
        public Builder askSize(BigDecimal value) {
            askSize = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the ask's size in whole units. */
        public Builder askSize(long value) {
            return askSize(BigDecimal.valueOf(value));
        }

        /** Sets the bid's venue. */
        public Builder bidVenue(String value) {
            detail.setBidVenue(Values.text(value));
            return this;
        }

        /** Sets the ask's venue. */
        public Builder askVenue(String value) {
            detail.setAskVenue(Values.text(value));
            return this;
        }

        /** Sets the conditions, one character each. */
        public Builder conditions(String value) {
            detail.setConditions(Values.text(value));
            return this;
        }

        /** Sets the feed's sequence number, which is unsigned. */
        public Builder sequence(long value) {
            detail.setSequence(value);
            return this;
        }

        /** Sets the currency's ISO 4217 code. */
        public Builder currency(String value) {
            detail.setCurrency(Values.text(value));
            return this;
        }

        /** Sets the venue's timestamp. */
        public Builder venueTime(Instant value) {
            detail.setVenueTimestampNs(Values.venueNanos(value));
            return this;
        }

        /** Returns the event, or throws a {@link DataException} if a value is missing or cannot be stored exactly. */
        public Quote build() {
            Values.Scaled prices = Values.prices(Values.given("bidPrice", bidPrice, isNonZero(bidSize)),
                Values.given("askPrice", askPrice, isNonZero(askSize)));
            detail.setPriceScale(prices.scale()).setBidPrice(prices.units()[0]).setAskPrice(prices.units()[1]);
            Values.Scaled sizes = Values.sizes(Values.given("bidSize", bidSize, isNonZero(bidPrice)),
                Values.given("askSize", askSize, isNonZero(askPrice)));
            detail.setSizeScale(sizes.scale()).setBidSize(sizes.units()[0]).setAskSize(sizes.units()[1]);
            message.setQuote(detail);
            return new Quote(finish());
        }

        private static boolean isNonZero(BigDecimal value) {
            return value != null && value.signum() != 0;
        }
    }
}
