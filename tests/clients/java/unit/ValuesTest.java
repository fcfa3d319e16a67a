package sluice.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import java.io.IOException;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import sluice.client.errors.DataException;
import sluice.client.internal.EventBytes;
import sluice.client.internal.Finder;
import sluice.client.internal.WireProto.Freshness;

/** Values are exact, or are refused. */
class ValuesTest {
    private final Trade.Builder trade = Trade.builder("feed", "AAPL").price(BigDecimal.ONE).size(1);

    @Test
    void extremeDecimalsStayExact() {
        for (String price : List.of("187.50", "-9223372036854775808", "9.223372036854775807", "1E-18")) {
            assertEquals(new BigDecimal(price), trade.price(new BigDecimal(price)).build().price());
        }
        BigDecimal largest = new BigDecimal("9223372036854775807");
        assertEquals(largest, trade.size(largest).build().size());
        assertEquals(largest, trade.size(largest.setScale(30)).build().size());
    }

    @Test
    void onlyATradeWithATradeIdAndATimeGetsTheSameIdTwice() {
        assertNotEquals(trade.tradeId("7").build().id(), trade.build().id());
        assertEquals(trade.time(Instant.ofEpochSecond(1)).build().id(), trade.build().id());
        byte[] bytes = trade.build().message.toBuilder().clearId().build().toByteArray();
        assertEquals(ByteString.copyFrom(EventBytes.withId(bytes)), ByteString.copyFrom(EventBytes.withId(bytes)));
        assertNotEquals(trade.build().id(), trade.size(2).build().id());
        assertNotEquals(trade.tradeId("0").build().id(), trade.build().id());
        assertEquals(trade.cancels("7").build().id(), trade.build().id());
    }

    @Test
    void anEventWithOnlyTheNameOfItsTypeHasNoBytes() {
        CustomEvent fill = CustomEvent.builder("fill", "feed", "").id("1").time(Instant.ofEpochSecond(1)).build();
        assertThrows(DataException.class, fill::toByteArray);
        assertFalse(fill.equals(CustomEvent.builder("order", "feed", "").id("1").time(fill.time()).build()));
    }

    @Test
    void decimalsAreNeverRounded() {
        for (String price : List.of("1E-19", "9223372036854775808", "1E+999999999", "1E-999999999")) {
            assertThrows(DataException.class, trade.price(new BigDecimal(price))::build, price);
        }
        assertThrows(DataException.class, trade.price(BigDecimal.ONE).size(-1)::build);
        assertThrows(DataException.class, trade.size(new BigDecimal("9223372036854775808"))::build);
        assertThrows(DataException.class,
            Quote.builder("feed", "AAPL").bidPrice(new BigDecimal("1E-18")).askPrice(BigDecimal.TEN)
                .bidSize(1).askSize(1)::build);
    }

    @Test
    void timesAreUnsignedNanoseconds() {
        Instant last = Instant.parse("2554-07-21T23:34:33.709551615Z");
        assertEquals(last, trade.time(last).build().time());
        assertThrows(DataException.class, trade.time(last.plusNanos(1))::build);
        assertThrows(DataException.class, trade.time(Instant.EPOCH.minusNanos(1))::build);
        assertThrows(DataException.class, () -> trade.venueTime(Instant.EPOCH));
    }

    @Test
    void anUnknownLagIsStale() {
        Freshness unknown = Freshness.newBuilder().setLagMs(-1).build();
        assertTrue(Finder.isBetter(Freshness.getDefaultInstance(), unknown));
        assertFalse(Finder.isBetter(unknown.toBuilder().setEpoch(2).build(), unknown));
    }

    @Test
    void differentIdsStayDifferent() {
        assertEquals(1000, Stream.generate(trade::build).limit(1000).map(Event::id).distinct().count());
        assertEquals("\ud83d\ude00", trade.id("\ud83d\ude00").build().id());
        assertThrows(DataException.class, () -> trade.id("a\ud83d"));
        assertThrows(DataException.class, () -> trade.attribute("key", "\ude00a"));
        assertEquals("hex:ff", trade.id(new byte[] {-1}).build().id());
    }

    @Test
    void idsHaveTheTextFormOfTheOtherClients() {
        for (String id : List.of("J", "hex:4A", "base64:Sg==", "text:J")) {
            assertEquals("J", trade.id(id).build().id());
        }
        for (String id : List.of("hex:ff", "hex:0a", "hex:6865783a", "a:b")) {
            assertEquals(id, trade.id(id).build().id());
        }
        for (String id : List.of("", "text:", "hex:f", "hex:zz", "base64:Sh==", "base64:!")) {
            assertThrows(DataException.class, () -> trade.id(id), id);
        }
    }

    @Test
    void aMissingPriceIsNotZero() {
        BigDecimal zero = BigDecimal.ZERO;
        assertThrows(DataException.class, Trade.builder("feed", "A").size(1)::build);
        assertThrows(DataException.class, Trade.builder("feed", "A").corrects("7").price(zero)::build);
        assertThrows(DataException.class, Bar.builder("feed", "A").open(zero).high(zero).close(zero)::build);
        assertThrows(DataException.class, Quote.builder("feed", "A").bidSize(1)::build);
        assertThrows(DataException.class, Quote.builder("feed", "A").askSize(1)::build);
        assertThrows(DataException.class, Quote.builder("feed", "A").bidPrice(BigDecimal.ONE)::build);
        assertThrows(DataException.class, Quote.builder("feed", "A").askPrice(BigDecimal.ONE)::build);
        assertEquals(zero, Quote.builder("feed", "A").bidPrice(zero).bidSize(1).build().askPrice());
        assertEquals(zero, Trade.builder("feed", "A").cancels("7").build().price());
    }

    @Test
    void valuesThatANodeWouldTakeForOwnFieldsAreRefused() {
        for (String text : List.of("", "a\0", "\u00e9".repeat(33))) {
            assertThrows(DataException.class, () -> trade.cancels(text));
            assertThrows(DataException.class, () -> trade.corrects(text));
            assertThrows(DataException.class, () -> trade.extraJson(text));
        }
        assertEquals("{}", trade.extraJson("\n {}").cancels("7".repeat(64)).build().extraJson());
        assertThrows(DataException.class, trade.corrects("7")::build);
    }

    @Test
    void aProducersOwnFieldsFromEarlyReleasesAreNotMisread() throws IOException {
        // A trade with the price 1, and own data in: Trade 12 (twice), Event 12, and Event 13.
        for (String hex : List.of("320508026201ff", "32050802620141" + "7a024801", "320208026201ff", "320208026a00")) {
            Trade old = (Trade) Event.of(EventBytes.parseStored(ByteString.fromHex("0801" + hex)));
            assertEquals(List.of(BigDecimal.ONE, ""), List.of(old.price(), old.cancels()), hex);
        }
        assertEquals("A", EventBytes.parseStored(ByteString.fromHex("08013203620141")).getTrade().getCancels());
    }
}
