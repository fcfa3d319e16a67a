package sluice.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.Test;
import sluice.client.errors.ConfigException;
import sluice.client.internal.Address;
import sluice.client.internal.Connection;
import sluice.client.internal.FrameReader;
import sluice.client.internal.Profile;
import sluice.client.internal.WireProto.Reason;
import sluice.client.internal.WireProto.ServerFrame;

/** The shared profile cases, and a seeded fuzz of the parsers. A parser may throw only its declared exception. */
class ParsersTest {
    private static final Path FILE = Path.of("profile.yaml");
    private static final int ROUNDS = 5000;

    private final Random random = new Random(1);

    private static List<JsonObject> cases(String kind) throws IOException {
        return JsonParser.parseString(Files.readString(Path.of("tests/clients/profiles.json"))).getAsJsonObject()
            .getAsJsonArray(kind).asList().stream().map(JsonElement::getAsJsonObject).toList();
    }

    private static Path path(JsonElement name) {
        return name.isJsonNull() ? null : Path.of(name.getAsString());
    }

    private byte[] mutate(byte[] seed) {
        byte[] bytes = Arrays.copyOf(seed, random.nextInt(4) == 0 ? 1 + random.nextInt(seed.length) : seed.length);
        for (int i = random.nextInt(3); i >= 0; i--) {
            bytes[random.nextInt(bytes.length)] =
                random.nextBoolean() ? (byte) random.nextInt() : seed[random.nextInt(seed.length)];
        }
        return bytes;
    }

    @Test
    void validProfilesAreRead() throws IOException {
        for (JsonObject valid : cases("valid")) {
            List<Address> addresses = valid.getAsJsonArray("addresses").asList().stream()
                .map(address -> Address.parse(address.getAsString())).toList();
            assertEquals(new Profile(addresses, path(valid.get("ca")), path(valid.get("cert")), path(valid.get("key")),
                valid.get("forever").getAsBoolean()), Profile.parse(FILE, valid.get("text").getAsString()));
        }
    }

    @Test
    void invalidProfilesNameTheirLine() throws IOException {
        for (JsonObject invalid : cases("invalid")) {
            String text = invalid.get("text").getAsString();
            String message = assertThrows(ConfigException.class, () -> Profile.parse(FILE, text), text).getMessage();
            assertTrue(!invalid.has("line") || message.contains("line " + invalid.get("line") + ":"), text + message);
        }
    }

    @Test
    void profilesAreFoundByName() {
        assertEquals(Path.of("/h/.config/sluice/p/profile.yaml"), Profile.find("p", Map.of("HOME", "/h")));
        assertEquals(Path.of("/x/sluice/p/profile.yaml"), Profile.find("p", Map.of("XDG_CONFIG_HOME", "/x")));
        assertEquals(Path.of("./p"), Profile.find("./p", Map.of()));
    }

    @Test
    void damagedProfilesAreReadOrRefused() throws IOException {
        List<JsonObject> seeds = cases("valid");
        int refused = 0;
        for (int i = 0; i < ROUNDS; i++) {
            byte[] seed = seeds.get(i % seeds.size()).get("text").getAsString().getBytes(StandardCharsets.UTF_8);
            try {
                Profile.parse(FILE, new String(mutate(seed), StandardCharsets.UTF_8));
            } catch (ConfigException e) {
                refused++;
            }
        }
        assertTrue(refused > 0 && refused < ROUNDS);
    }

    @Test
    void damagedFramesAreReadOrRefused() throws IOException {
        ByteArrayOutputStream seed = new ByteArrayOutputStream();
        FakeNode.events("1-3-0", 1, 2, 3).build().writeDelimitedTo(seed);
        ServerFrame.newBuilder().setReceipt(FakeNode.receipt(1, Reason.DUPLICATE, Reason.REASON_NONE, Reason.PAUSED))
            .build().writeDelimitedTo(seed);
        Flight flight = new Flight(1, Collections.nCopies(3, null), List.of(), 0, 0);
        int refused = 0;
        for (int i = 0; i < ROUNDS; i++) {
            try {
                FrameReader reader = new FrameReader(trickle(mutate(seed.toByteArray())));
                Subscription.Frame.parse(next(reader));
                flight.outcomes(Connection.parse(next(reader)).getReceipt());
            } catch (IOException e) {
                refused++;
            }
        }
        assertTrue(refused > 0 && refused < ROUNDS);
    }

    private InputStream trickle(byte[] bytes) {
        return new ByteArrayInputStream(bytes) {
            @Override
            public int read(byte[] to, int offset, int length) {
                return super.read(to, offset, 1 + random.nextInt(length));
            }
        };
    }

    private static byte[] next(FrameReader reader) throws IOException {
        byte[] frame = reader.advance();
        return frame == null ? next(reader) : frame;
    }
}
