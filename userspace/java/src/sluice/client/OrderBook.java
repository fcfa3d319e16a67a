package sluice.client;

import java.math.BigDecimal;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import sluice.client.errors.DataException;
import sluice.client.internal.EventProto;
import sluice.client.internal.Values;

/** A snapshot of an order book, or the levels that have changed. */
public final class OrderBook extends Event {
    /**
     * A price level.
     *
     * @param price the price
     * @param size the size; in an update, zero removes the level
     * @param orders the unsigned number of orders, or 0 if unknown
     */
    public record Level(BigDecimal price, BigDecimal size, int orders) { }

    private final EventProto.OrderBook detail;

    OrderBook(EventProto.Event message) {
        super(message);
        detail = message.getOrderbook();
    }

    /** Returns a builder for an event of a source, such as {@code my-feed}, and a symbol. */
    public static Builder builder(String source, String symbol) {
        return new Builder(source, symbol);
    }

    /** Returns the venue's MIC, such as {@code XNAS}. */
    public String venue() {
        return detail.getVenue();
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

    /** Returns whether the event has the whole book, and not only changes. */
    public boolean isSnapshot() {
        return detail.getIsSnapshot();
    }

    /** Returns the bids, best first. */
    public List<Level> bids() {
        return detail.getBidsList().stream().map(this::level).toList();
    }

    /** Returns the asks, best first. */
    public List<Level> asks() {
        return detail.getAsksList().stream().map(this::level).toList();
    }

    private Level level(EventProto.Level level) {
        return new Level(BigDecimal.valueOf(level.getPrice(), detail.getPriceScale()),
            Values.size(level.getSize(), detail.getSizeScale()), level.getOrders());
    }

    /** The fields of a new {@link OrderBook}. */
    public static final class Builder extends Event.Builder<Builder> {
        private final EventProto.OrderBook.Builder detail = EventProto.OrderBook.newBuilder();
        private List<Level> bids = List.of();
        private List<Level> asks = List.of();

        private Builder(String source, String symbol) {
            super(EventProto.EventType.ORDERBOOK_VALUE, source, symbol);
        }

        /** Sets the venue's MIC, such as {@code XNAS}. */
        public Builder venue(String value) {
            detail.setVenue(Values.text(value));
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

        /** Sets whether the event has the whole book. The default is false. */
        public Builder snapshot(boolean value) {
            detail.setIsSnapshot(value);
            return this;
        }

        /** Sets the bids, best first. */
        public Builder bids(List<Level> levels) {
            bids = List.copyOf(levels);
            return this;
        }

        /** Sets the asks, best first. */
        public Builder asks(List<Level> levels) {
            asks = List.copyOf(levels);
            return this;
        }

        /** Returns the event, or throws a {@link DataException} if a value cannot be stored exactly. */
        public OrderBook build() {
            List<Level> all = Stream.concat(bids.stream(), asks.stream()).toList();
            Values.Scaled prices = Values.prices(all.stream().map(Level::price).toArray(BigDecimal[]::new));
            Values.Scaled sizes = Values.sizes(all.stream().map(Level::size).toArray(BigDecimal[]::new));
            List<EventProto.Level> levels = IntStream.range(0, all.size()).mapToObj(i -> EventProto.Level.newBuilder()
                .setPrice(prices.units()[i]).setSize(sizes.units()[i]).setOrders(all.get(i).orders()).build()).toList();
            detail.setPriceScale(prices.scale()).setSizeScale(sizes.scale());
            detail.clearBids().addAllBids(levels.subList(0, bids.size()));
            detail.clearAsks().addAllAsks(levels.subList(bids.size(), levels.size()));
            message.setOrderbook(detail);
            return new OrderBook(finish());
        }
    }
}
