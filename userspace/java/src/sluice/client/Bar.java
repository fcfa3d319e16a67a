package sluice.client;

import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import sluice.client.errors.DataException;
import sluice.client.internal.EventProto;
import sluice.client.internal.Values;

/** A summary of the trades of a period. The event's time is the start of the period. */
public final class Bar extends Event {
    private final EventProto.Bar detail;

    Bar(EventProto.Event message) {
        super(message);
        detail = message.getBar();
    }

    /** Returns a builder for an event of a source, such as {@code my-feed}, and a symbol. */
    public static Builder builder(String source, String symbol) {
        return new Builder(source, symbol);
    }

    /** Returns the first price. */
    public BigDecimal open() {
        return BigDecimal.valueOf(detail.getOpen(), detail.getPriceScale());
    }

    /** Returns the highest price. */
    public BigDecimal high() {
        return BigDecimal.valueOf(detail.getHigh(), detail.getPriceScale());
    }

    /** Returns the lowest price. */
    public BigDecimal low() {
        return BigDecimal.valueOf(detail.getLow(), detail.getPriceScale());
    }

    /** Returns the last price. */
    public BigDecimal close() {
        return BigDecimal.valueOf(detail.getClose(), detail.getPriceScale());
    }

    /** Returns the volume-weighted average price. */
    public BigDecimal vwap() {
        return BigDecimal.valueOf(detail.getVwap(), detail.getPriceScale());
    }

    /** Returns the volume. */
    public BigDecimal volume() {
        return Values.size(detail.getVolume(), detail.getSizeScale());
    }

    /** Returns the number of trades, which is unsigned. */
    public long trades() {
        return detail.getTrades();
    }

    /** Returns the venue's MIC, such as {@code XNAS}. */
    public String venue() {
        return detail.getVenue();
    }

    /** Returns the currency's ISO 4217 code. */
    public String currency() {
        return detail.getCurrency();
    }

    /** Returns the length of the period. */
    public Duration length() {
        return Duration.between(Instant.EPOCH, Values.instant(detail.getLengthNs()));
    }

    /** The fields of a new {@link Bar}. */
    public static final class Builder extends Event.Builder<Builder> {
        private final EventProto.Bar.Builder detail = EventProto.Bar.newBuilder();
        private BigDecimal open;
        private BigDecimal high;
        private BigDecimal low;
        private BigDecimal close;
        private BigDecimal vwap = BigDecimal.ZERO;
        private BigDecimal volume = BigDecimal.ZERO;

        private Builder(String source, String symbol) {
            super(EventProto.EventType.BAR_VALUE, source, symbol);
        }

        /** Sets the first price. */
        public Builder open(BigDecimal value) {
            open = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the highest price. */
        public Builder high(BigDecimal value) {
            high = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the lowest price. */
        public Builder low(BigDecimal value) {
            low = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the last price. */
        public Builder close(BigDecimal value) {
            close = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the volume-weighted average price. */
        public Builder vwap(BigDecimal value) {
            vwap = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the volume. */
        public Builder volume(BigDecimal value) {
            volume = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the volume in whole units. */
        public Builder volume(long value) {
            return volume(BigDecimal.valueOf(value));
        }

        /** Sets the number of trades, which is unsigned. */
        public Builder trades(long value) {
            detail.setTrades(value);
            return this;
        }

        /** Sets the venue's MIC, such as {@code XNAS}. */
        public Builder venue(String value) {
            detail.setVenue(Values.text(value));
            return this;
        }

        /** Sets the currency's ISO 4217 code. */
        public Builder currency(String value) {
            detail.setCurrency(Values.text(value));
            return this;
        }

        /** Sets the length of the period, which every bar needs. */
        public Builder length(Duration value) {
            if (value.isNegative() || value.compareTo(Duration.ofNanos(Long.MAX_VALUE)) > 0) {
                throw new DataException("the length " + value + " is not between 0 and 292 years", false);
            }
            detail.setLengthNs(value.toNanos());
            return this;
        }

        /** Returns the event, or throws a {@link DataException} if a value is missing or cannot be stored exactly. */
        public Bar build() {
            Values.Scaled prices = Values.prices(Values.given("open", open, true), Values.given("high", high, true),
                Values.given("low", low, true), Values.given("close", close, true), vwap);
            detail.setPriceScale(prices.scale()).setOpen(prices.units()[0]).setHigh(prices.units()[1]);
            detail.setLow(prices.units()[2]).setClose(prices.units()[3]).setVwap(prices.units()[4]);
            Values.Scaled sizes = Values.sizes(volume);
            detail.setSizeScale(sizes.scale()).setVolume(sizes.units()[0]);
            message.setBar(detail);
            return new Bar(finish());
        }
    }
}
