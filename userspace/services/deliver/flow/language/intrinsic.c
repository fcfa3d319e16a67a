/*
 * intrinsic.c - computes the intrinsic functions.
 */
#include "deliver/flow/language/intrinsic.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/hex.h"
#include "base/text.h"
#include "base/json/json_number.h"

#define RANGE_ITEMS_MAX 1000

struct asl_invocation {
    struct asl_eval *e;
    struct asl_text all; /* the list of the arguments */
    struct asl_text argument[3];
    int64_t number[3];     /* of those that must be numbers, rounded as AWS rounds them */
    struct buffer plain;   /* of the first one, if it must be a string */
    struct buffer scratch; /* for the function's own use */
    struct buffer *out;
    struct text_fault fault;
};

/* --- lists ------------------------------------------------------------------------------------ */

static const char *array(struct asl_invocation *c)
{
    asl_put(c->out, c->all);
    return NULL;
}

static const char *array_partition(struct asl_invocation *c)
{
    int64_t i = 0;

    if (c->number[1] <= 0)
        return "the size must be 1 or more";
    buffer_put(c->out, "[", 1);
    for (struct asl_entry entry = { .whole = c->argument[0] }; asl_entry_next(&entry);) {
        buffer_put_text(c->out, i == 0 ? "[" : i % c->number[1] == 0 ? "],[" : ",");
        asl_put(c->out, entry.value);
        i++;
    }
    buffer_put_text(c->out, i > 0 ? "]]" : "]");
    return NULL;
}

static const char *array_contains(struct asl_invocation *c)
{
    buffer_put_text(c->out, asl_contains(c->e, c->argument[0], c->argument[1]) ? "true" : "false");
    return NULL;
}

static const char *array_range(struct asl_invocation *c)
{
    int64_t last = c->number[1], step = c->number[2], items = 0;

    if (step == 0)
        return "the step must not be 0";
    buffer_put(c->out, "[", 1);
    for (__int128 n = c->number[0]; step > 0 ? n <= last : n >= last; n += step) {
        if (++items > RANGE_ITEMS_MAX)
            return "the range has more than 1,000 items";
        asl_comma_put(c->out);
        buffer_print(c->out, "%" PRId64, (int64_t)n);
    }
    buffer_put(c->out, "]", 1);
    asl_spend(c->e, 64 * (size_t)items);
    return NULL;
}

static const char *array_get_item(struct asl_invocation *c)
{
    struct asl_text item = c->number[1] >= 0 ? asl_item(c->argument[0], c->number[1]) : ASL_NONE;

    asl_put(c->out, item);
    return item.at != NULL ? NULL : "the list has no item with this index";
}

static const char *array_length(struct asl_invocation *c)
{
    buffer_print(c->out, "%zu", asl_count(c->argument[0]));
    return NULL;
}

/* Values that are equal by meaning have the same sum, whatever the order of their members. */
static uint64_t tokens_sum(struct asl_text v)
{
    uint64_t sum = 0;
    struct asl_text token;

    for (const char *at = v.at, *end = at + v.bytes; at < end; at += token.bytes) {
        token = asl_token(at, end);
        if (*at == '-' || (*at >= '0' && *at <= '9')) {
            struct decimal d = decimal_read(at, token.bytes);
            uint64_t n = d.bytes > 0 ? (uint64_t)d.magnitude * 2 + d.negative : 0;

            for (uint32_t i = 0; i < d.bytes; i++)
                n = d.digits[i] == '.' ? n : n * 1000003 + (uint64_t)d.digits[i];
            sum += XXH3_64bits(&n, sizeof n);
        } else {
            sum += XXH3_64bits(at, token.bytes);
        }
    }
    return sum;
}

static const char *array_unique(struct asl_invocation *c)
{
    size_t slots = 2 * asl_count(c->argument[0]) + 1;
    struct asl_text *seen = calloc(slots, sizeof *seen);

    c->out->failed |= seen == NULL;
    if (seen == NULL)
        return NULL;
    buffer_put(c->out, "[", 1);
    for (struct asl_entry entry = { .whole = c->argument[0] };
         asl_spend(c->e, 0) && asl_entry_next(&entry);) {
        size_t i = tokens_sum(entry.value) % slots;

        while (seen[i].at != NULL && asl_spend(c->e, 0) && !asl_equal(c->e, seen[i], entry.value))
            i = (i + 1) % slots;
        if (seen[i].at != NULL)
            continue;
        seen[i] = entry.value;
        asl_comma_put(c->out);
        asl_put(c->out, entry.value);
    }
    buffer_put(c->out, "]", 1);
    free(seen);
    return NULL;
}

/* --- strings ---------------------------------------------------------------------------------- */

/* AWS writes a list or an object as Java does: {a=1, b=[x, y]}. */
static void natural_put(struct buffer *out, struct asl_text v)
{
    struct asl_text token;

    for (const char *at = v.at, *end = at + v.bytes; at < end; at += token.bytes) {
        token = asl_token(at, end);
        if (*at == '"')
            asl_plain_put(out, token);
        else
            asl_put(out, *at == ':' ? ASL_TEXT("=") : *at == ',' ? ASL_TEXT(", ") : token);
    }
}

static const char *format(struct asl_invocation *c)
{
    const char *at = buffer_text(&c->plain), *end = at + c->plain.bytes;
    struct asl_entry argument = { .whole = c->all };

    asl_entry_next(&argument);
    for (; at < end && !c->plain.failed; at++) {
        if (at[0] == '{' && at[1] == '}') {
            if (!asl_entry_next(&argument))
                return "the template has more {} than there are values";
            natural_put(&c->scratch, argument.value);
            at++;
        } else {
            at += at[0] == '\\' && (at[1] == '{' || at[1] == '}' || at[1] == '\\');
            buffer_put(&c->scratch, at, 1);
        }
    }
    asl_string_put(c->out, asl_text_in(&c->scratch));
    return asl_entry_next(&argument) ? "there are more values than the template has {}" : NULL;
}

/* Each character of the second argument separates, and empty parts are dropped. */
static const char *string_split(struct asl_invocation *c)
{
    struct asl_text text = asl_text_in(&c->plain), marks;
    const char *part = text.at, *end = text.at + text.bytes;
    size_t n;

    asl_plain_put(&c->scratch, c->argument[1]);
    marks = asl_text_in(&c->scratch);
    if (!asl_spend(c->e, text.bytes * (8 + marks.bytes / 8)))
        return NULL;
    buffer_put(c->out, "[", 1);
    for (const char *at = part; part < end; at += n) {
        n = at < end ? utf8_bytes(at, (size_t)(end - at)) : 0;
        if (n > 0 && memmem(marks.at, marks.bytes, at, n) == NULL)
            continue;
        if (at > part) {
            asl_comma_put(c->out);
            asl_string_put(c->out, (struct asl_text){ part, (size_t)(at - part) });
        }
        part = n > 0 ? at + n : end;
    }
    buffer_put(c->out, "]", 1);
    return NULL;
}

static const char *base64_encode(struct asl_invocation *c)
{
    buffer_put(c->out, "\"", 1);
    buffer_put_base64(c->out, asl_text_in(&c->plain).at, c->plain.bytes);
    buffer_put(c->out, "\"", 1);
    return NULL;
}

static const char *base64_decode(struct asl_invocation *c)
{
    struct asl_text text = asl_text_in(&c->plain);
    char *to = buffer_room(&c->scratch, text.bytes);
    ssize_t n = to != NULL ? text_base64(text.at, text.bytes, (uint8_t *)to, text.bytes) : -1;

    if (n < 0)
        return "the string is not Base64";
    asl_string_put(c->out, (struct asl_text){ to, (size_t)n });
    return NULL;
}

static const char *hash(struct asl_invocation *c)
{
    static const struct {
        const char *name;
        const EVP_MD *(*get)(void);
    } all[] = { { "\"MD5\"", EVP_md5 },
                { "\"SHA-1\"", EVP_sha1 },
                { "\"SHA-256\"", EVP_sha256 },
                { "\"SHA-384\"", EVP_sha384 },
                { "\"SHA-512\"", EVP_sha512 } };
    uint8_t digest[EVP_MAX_MD_SIZE];
    char hex[2 * EVP_MAX_MD_SIZE + 1];
    unsigned bytes;

    if (asl_kind(c->argument[0]) == VALUE_TEXT)
        asl_plain_put(&c->plain, c->argument[0]);
    else
        asl_put(&c->plain, c->argument[0]);
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        if (!asl_same(c->argument[1], asl_text_of(all[i].name)))
            continue;
        if (EVP_Digest(c->plain.at, c->plain.bytes, digest, &bytes, all[i].get(), NULL) != 1)
            return "OpenSSL refuses this algorithm";
        buffer_print(c->out, "\"%s\"", hex_put(hex, digest, bytes));
        return NULL;
    }
    return "the algorithm must be MD5, SHA-1, SHA-256, SHA-384 or SHA-512";
}

/* --- JSON ------------------------------------------------------------------------------------- */

static const char *string_to_json(struct asl_invocation *c)
{
    const char *text = buffer_text(&c->plain);
    int rc = 0;

    if (strspn(text, " \t\r\n") == c->plain.bytes)
        buffer_put_text(c->out, "null");
    else if (asl_spend(c->e, 8 * c->plain.bytes))
        rc = asl_data_read(c->out, asl_text_in(&c->plain), &c->fault);
    c->out->failed |= rc == -ENOMEM;
    return rc == -EINVAL ? c->fault.sentence : NULL;
}

static const char *json_to_string(struct asl_invocation *c)
{
    asl_string_put(c->out, c->argument[0]);
    return NULL;
}

static void merge(struct asl_invocation *c, struct asl_text a, struct asl_text b, unsigned depth)
{
    bool deep = asl_kind(c->argument[2]) == VALUE_TRUE;

    if (depth == ASL_DEPTH_MAX)
        asl_fail(c->e, ASL_RUNTIME, "a value is nested more than %u levels deep", depth);
    buffer_put(c->out, "{", 1);
    for (struct asl_entry old = { .whole = a }; asl_spend(c->e, b.bytes) && asl_entry_next(&old);) {
        struct asl_text new = asl_member(b, old.name);

        asl_comma_put(c->out);
        buffer_put(c->out, old.name.at, old.name.bytes + 1);
        if (deep && asl_kind(old.value) == VALUE_OBJECT && asl_kind(new) == VALUE_OBJECT)
            merge(c, old.value, new, depth + 1);
        else
            asl_put(c->out, new.at != NULL ? new : old.value);
    }
    for (struct asl_entry new = { .whole = b }; asl_spend(c->e, a.bytes) && asl_entry_next(&new);) {
        if (asl_member(a, new.name).at == NULL) {
            asl_comma_put(c->out);
            buffer_put(c->out, new.name.at, new.name.bytes + 1 + new.value.bytes);
        }
    }
    buffer_put(c->out, "}", 1);
}

static const char *json_merge(struct asl_invocation *c)
{
    merge(c, c->argument[0], c->argument[1], 0);
    return NULL;
}

/* --- numbers ---------------------------------------------------------------------------------- */

static const char *math_add(struct asl_invocation *c)
{
    int64_t sum;

    if (__builtin_add_overflow(c->number[0], c->number[1], &sum))
        return "the sum does not fit into 64 bits";
    buffer_print(c->out, "%" PRId64, sum);
    return NULL;
}

static const char *math_random(struct asl_invocation *c)
{
    uint64_t from = (uint64_t)c->number[0], span = (uint64_t)c->number[1] - from;
    uint64_t n = c->argument[2].at != NULL ? XXH3_64bits(&c->number[2], sizeof c->number[2])
                                           : asl_random(c->e);

    if (c->number[0] >= c->number[1])
        return "the start must be below the end";
    buffer_print(c->out, "%" PRId64, (int64_t)(from + n % span));
    return NULL;
}

static const char *uuid(struct asl_invocation *c)
{
    uint64_t high = asl_random(c->e), low = asl_random(c->e);

    buffer_print(c->out, "\"%08x-%04x-4%03x-%04x-%012" PRIx64 "\"", (unsigned)(high >> 32),
                 (unsigned)(high >> 16) & 0xffff, (unsigned)high & 0xfff,
                 0x8000 | (unsigned)(low >> 50), low & 0xffffffffffff);
    return NULL;
}

/* --- calling ---------------------------------------------------------------------------------- */

static const struct asl_intrinsic intrinsics[] = {
    { "States.Array", "*", 0, "any values", array },
    { "States.ArrayContains", "l?", 2, "a list and a value", array_contains },
    { "States.ArrayGetItem", "ln", 2, "a list and an index", array_get_item },
    { "States.ArrayLength", "l", 1, "a list", array_length },
    { "States.ArrayPartition", "ln", 2, "a list and a size", array_partition },
    { "States.ArrayRange", "nnn", 3, "three integers", array_range },
    { "States.ArrayUnique", "l", 1, "a list", array_unique },
    { "States.Base64Decode", "s", 1, "a string", base64_decode },
    { "States.Base64Encode", "s", 1, "a string", base64_encode },
    { "States.Format", "s*", 1, "a string, and a value for each {} in it", format },
    { "States.Hash", "?s", 2, "a value and the name of an algorithm", hash },
    { "States.JsonMerge", "oob", 3, "two objects, and true or false", json_merge },
    { "States.JsonToString", "?", 1, "one value", json_to_string },
    { "States.MathAdd", "nn", 2, "two integers", math_add },
    { "States.MathRandom", "nnn", 2, "two integers, and perhaps a seed", math_random },
    { "States.StringSplit", "ss", 2, "two strings", string_split },
    { "States.StringToJson", "s", 1, "a string", string_to_json },
    { "States.UUID", "", 0, "no arguments", uuid },
};

const struct asl_intrinsic *asl_intrinsic_find(struct asl_text name)
{
    for (size_t i = 0; i < sizeof intrinsics / sizeof intrinsics[0]; i++) {
        if (asl_same(name, asl_text_of(intrinsics[i].name)))
            return &intrinsics[i];
    }
    return NULL;
}

static bool argument_take(struct asl_invocation *c, size_t i, char kind, struct asl_text v)
{
    static const char letter[VALUE_OBJECT + 1] = { [VALUE_FALSE] = 'b',
                                                   [VALUE_TRUE] = 'b',
                                                   [VALUE_TEXT] = 's',
                                                   [VALUE_LIST] = 'l',
                                                   [VALUE_OBJECT] = 'o' };

    c->argument[i] = v;
    if (kind == 'n')
        return asl_integer(v, true, &c->number[i]);
    if (kind != '?' && kind != letter[asl_kind(v)])
        return false;
    if (kind == 's' && i == 0)
        asl_plain_put(&c->plain, v);
    return true;
}

void asl_intrinsic_call(struct asl_eval *e, const struct asl_intrinsic *f, const char *field,
                        struct asl_text arguments, struct buffer *out)
{
    struct asl_invocation c = { .e = e, .all = arguments, .out = out };
    struct asl_entry entry = { .whole = arguments };
    const char *wrong;

    for (size_t i = 0; f->kinds[i] != '*' && asl_entry_next(&entry); i++) {
        if (!argument_take(&c, i, f->kinds[i], entry.value))
            asl_fail(e, "States.IntrinsicFailure",
                     "%s in the field \"%s\" takes %s, but argument %zu is %.*s", f->name, field,
                     f->takes, i + 1, ASL_SHOWN(entry.value));
    }
    wrong = asl_spend(e, 256 + 4 * arguments.bytes) ? f->run(&c) : NULL;
    out->failed |= c.plain.failed || c.scratch.failed;
    if (wrong != NULL && !out->failed)
        asl_fail(e, "States.IntrinsicFailure", "%s in the field \"%s\": %s", f->name, field, wrong);
    buffer_fini(&c.plain);
    buffer_fini(&c.scratch);
}
