/*
 * nkey.c - reads and writes nkeys. Each one is base32 (RFC 4648) without padding, of these bytes:
 *
 *   seed        "SU" and 6 zero bits | 32 bytes: an Ed25519 seed | CRC-16 of all that
 *   public key  "U" and 3 zero bits  | 32 bytes: its public key  | CRC-16 of all that
 *
 * The CRC is that of XMODEM, with its low byte first.
 */
#include "deliver/target/nkey.h"

#include <errno.h>
#include <sodium.h>
#include <stdint.h>
#include <string.h>

#define SEED_DIGITS 58u
#define SEED_BYTES  (2 + crypto_sign_SEEDBYTES + 2)
#define KEY_BYTES   (1 + crypto_sign_PUBLICKEYBYTES + 2)

static_assert(SEED_DIGITS * 5 / 8 == SEED_BYTES && KEY_BYTES * 8 == (NKEY_PUBLIC_BYTES - 1) * 5,
              "a digit has 5 bits");

__attribute__((nonstring)) static const char digits[32] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

static unsigned crc16(const uint8_t *data, size_t bytes)
{
    unsigned crc = 0;

    for (size_t i = 0; i < bytes * 8; i++)
        crc = (crc << 1 ^ ((crc >> 15 ^ data[i / 8] >> (7 - i % 8)) & 1 ? 0x1021 : 0)) & 0xffff;
    return crc;
}

static bool seed_read(uint8_t ret[SEED_BYTES], const char *text)
{
    unsigned held = 0, bits = 0, n = 0;

    for (unsigned i = 0; i < SEED_DIGITS; i++) {
        const char *digit = memchr(digits, text[i], sizeof digits);

        if (digit == NULL)
            return false;
        held = (held << 5 | (unsigned)(digit - digits)) & 0xffff;
        bits += 5;
        if (bits >= 8) {
            bits -= 8;
            ret[n++] = (uint8_t)(held >> bits);
        }
    }
    return crc16(ret, SEED_BYTES - 2) == (ret[SEED_BYTES - 2] | (unsigned)ret[SEED_BYTES - 1] << 8);
}

int nkey_public(char ret[NKEY_PUBLIC_BYTES], const char *seed, size_t bytes)
{
    uint8_t raw[SEED_BYTES], secret[crypto_sign_SECRETKEYBYTES];
    uint8_t key[KEY_BYTES + 1] = { ('U' - 'A') << 3 }; /* the last digit reads one byte more */
    const bool good = bytes == SEED_DIGITS && memcmp(seed, "SU", 2) == 0 && seed_read(raw, seed) &&
                      crypto_sign_seed_keypair(key + 1, secret, raw + 2) == 0;
    const unsigned crc = crc16(key, KEY_BYTES - 2);

    sodium_memzero(raw, sizeof raw);
    sodium_memzero(secret, sizeof secret);
    if (!good)
        return -EINVAL;
    key[KEY_BYTES - 2] = (uint8_t)crc;
    key[KEY_BYTES - 1] = (uint8_t)(crc >> 8);
    for (unsigned i = 0, bit = 0; i < NKEY_PUBLIC_BYTES - 1; i++, bit += 5)
        ret[i] = digits[(key[bit / 8] << 8 | key[bit / 8 + 1]) >> (11 - bit % 8) & 31];
    ret[NKEY_PUBLIC_BYTES - 1] = '\0';
    return 0;
}
