package sluice.client;

import java.math.BigDecimal;
import java.time.Instant;
import java.util.Objects;
import java.util.Optional;
import sluice.client.errors.DataException;
import sluice.client.internal.EventProto;
import sluice.client.internal.Values;

/** A trade, or the cancellation or correction of an earlier trade. */
public final class Trade extends Event {
    /** The side that initiated a trade. */
    public enum Side { UNSPECIFIED, BUY, SELL }

    private final EventProto.Trade detail;

    Trade(EventProto.Event message) {
        super(message);
        detail = message.getTrade();
    }

    /** Returns a builder for an event of a source, such as {@code my-feed}, and a symbol. */
    public static Builder builder(String source, String symbol) {
        return new Builder(source, symbol);
    }

    /** Returns the price. */
    public BigDecimal price() {
        return BigDecimal.valueOf(detail.getPrice(), detail.getPriceScale());
    }

    /** Returns the size. */
    public BigDecimal size() {
        return Values.size(detail.getSize(), detail.getSizeScale());
    }

    /** Returns the venue's MIC, such as {@code XNAS}. */
    public String venue() {
        return detail.getVenue();
    }

    /** Returns the conditions, one character each. */
    public String conditions() {
        return detail.getConditions();
    }

    /** Returns the feed's sequence number, which is unsigned. */
    public long sequence() {
        return detail.getSequence();
    }

    /** Returns the venue's id of the trade. */
    public String tradeId() {
        return detail.getTradeId();
    }

    /** Returns the currency's ISO 4217 code. */
    public String currency() {
        return detail.getCurrency();
    }

    /** Returns the venue's timestamp. */
    public Optional<Instant> venueTime() {
        return Values.optionalInstant(detail.getVenueTimestampNs());
    }

    /** Returns the trade id of the earlier trade that this event cancels. */
    public String cancels() {
        return detail.getCancels();
    }

    /** Returns the trade id of the earlier trade whose values this event replaces. */
    public String corrects() {
        return detail.getCorrects();
    }

    /** Returns the side that initiated the trade. */
    public Side aggressor() {
        return switch (detail.getAggressor()) {
            case BUY -> Side.BUY;
            case SELL -> Side.SELL;
            default -> Side.UNSPECIFIED;
        };
    }

    /** The fields of a new {@link Trade}. */
    public static final class Builder extends Event.Builder<Builder> {
        private final EventProto.Trade.Builder detail = EventProto.Trade.newBuilder();
        private BigDecimal price;
        private BigDecimal size;

        private Builder(String source, String symbol) {
            super(EventProto.EventType.TRADE_VALUE, source, symbol);
        }

        /** Sets the price. */
        public Builder price(BigDecimal value) {
            price = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the size. */
        public Builder size(BigDecimal value) {
            size = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the size in whole units. */
        public Builder size(long value) {
            return size(BigDecimal.valueOf(value));
        }

        /** Sets the venue's MIC, such as {@code XNAS}. */
        public Builder venue(String value) {
            detail.setVenue(Values.text(value));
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

        /** Sets the venue's id of the trade. */
        public Builder tradeId(String value) {
            detail.setTradeId(Values.text(value));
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

        /** Sets the trade id of the earlier trade that this event cancels. */
        public Builder cancels(String value) {
            detail.setCancels(Values.amendedId("cancels", value));
            return this;
        }

        /** Sets the trade id of the earlier trade whose values this event replaces. */
        public Builder corrects(String value) {
            detail.setCorrects(Values.amendedId("corrects", value));
            return this;
        }

        /** Sets the side that initiated the trade. */
        public Builder aggressor(Side value) {
            detail.setAggressorValue(value.ordinal());
            return this;
        }

        /** Returns the event, or throws a {@link DataException} if a value is missing or cannot be stored exactly. */
        public Trade build() {
            boolean isCancel = !detail.getCancels().isEmpty();
            if (isCancel && !detail.getCorrects().isEmpty()) {
                throw new DataException("a trade cannot have both cancels and corrects", false);
            }
            Values.Scaled prices = Values.prices(Values.given("price", price, !isCancel));
            detail.setPriceScale(prices.scale()).setPrice(prices.units()[0]);
            Values.Scaled sizes = Values.sizes(Values.given("size", size, !isCancel));
            detail.setSizeScale(sizes.scale()).setSize(sizes.units()[0]);
            message.setTrade(detail);
            return new Trade(finish());
        }
    }
}
