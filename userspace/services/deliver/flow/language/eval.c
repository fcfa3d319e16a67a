/*
 * eval.c - records the error of an evaluation, and holds it to its limits.
 */
#include "deliver/flow/language/eval.h"

#include <stdio.h>
#include <xxhash.h>

#include "base/format_rest.h"
#include "base/utf8.h"

#define STEP_WORK 16u /* what the smallest step costs, whatever it reads */

bool asl_fail_with(struct asl_eval *e, struct asl_text error, struct asl_text cause)
{
    if (e->failed)
        return false;
    e->failed = true;
    buffer_reset(&e->error);
    buffer_reset(&e->cause);
    asl_put(&e->error, error);
    asl_put(&e->cause, cause);
    return false;
}

bool asl_fail(struct asl_eval *e, const char *error, const char *format, ...)
{
    char cause[TEXT_FAULT_BYTES + 128];

    FORMAT_REST(cause, sizeof cause, format);
    utf8_make_plain(cause); /* it may quote a part of the data */
    return asl_fail_with(e, asl_text_of(error), asl_text_of(cause));
}

bool asl_spend(struct asl_eval *e, size_t bytes)
{
    e->work += bytes + STEP_WORK;
    if (e->work > ASL_WORK_MAX && !e->failed)
        asl_fail(e, ASL_RUNTIME, "the paths and functions of one state read more than %u MiB",
                 ASL_WORK_MAX >> 20);
    return !e->failed;
}

bool asl_fits(struct asl_eval *e, const struct buffer *b)
{
    if (b->failed)
        return asl_fail(e, ASL_RUNTIME, "there is not enough memory");
    if (b->bytes > ASL_SCRATCH_BYTES_MAX)
        return asl_fail(e, ASL_DATA_LIMIT, "a computed value is far longer than %u KiB",
                        ASL_DATA_BYTES_MAX >> 10);
    return !e->failed;
}

static bool equal(struct asl_eval *e, struct asl_text a, struct asl_text b, unsigned depth)
{
    enum value_kind kind = asl_kind(a);
    struct asl_entry other = { .whole = b };

    if (kind != asl_kind(b) || !asl_spend(e, a.bytes + b.bytes))
        return false;
    if (asl_same(a, b))
        return true;
    if (kind != VALUE_LIST && kind != VALUE_OBJECT)
        return kind == VALUE_NUMBER && asl_order(a, b) == 0;
    if (depth == ASL_DEPTH_MAX)
        return asl_fail(e, ASL_RUNTIME, "a value is nested more than %u levels deep", depth);
    for (struct asl_entry entry = { .whole = a }; asl_entry_next(&entry);) {
        bool in_step = asl_entry_next(&other) && asl_same(entry.name, other.name);

        if (!in_step && (kind == VALUE_LIST || !asl_spend(e, b.bytes)))
            return false;
        if (!equal(e, entry.value, in_step ? other.value : asl_member(b, entry.name), depth + 1))
            return false;
    }
    return !asl_entry_next(&other);
}

bool asl_equal(struct asl_eval *e, struct asl_text a, struct asl_text b)
{
    return equal(e, a, b, 0);
}

bool asl_contains(struct asl_eval *e, struct asl_text list, struct asl_text v)
{
    if (asl_kind(list) != VALUE_LIST)
        return false;
    for (struct asl_entry entry = { .whole = list }; asl_entry_next(&entry);) {
        if (asl_equal(e, entry.value, v))
            return true;
    }
    return false;
}

uint64_t asl_random(struct asl_eval *e)
{
    return XXH3_64bits_withSeed(e->seed, sizeof e->seed, (*e->draws)++);
}
