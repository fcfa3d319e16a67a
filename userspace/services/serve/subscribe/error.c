/*
 * error.c - see error.h.
 */
#include "serve/subscribe/error.h"

#include <string.h>

#include "base/format_rest.h"

#define CODE(name) sluice_v1_ErrorCode_ERROR_##name

static_assert(POSITION_TEXT_BYTES == sizeof((sluice_v1_Error *)0)->position &&
                  sizeof((struct follow_fault *)0)->message ==
                      sizeof((sluice_v1_Error *)0)->message,
              "an error has room for a fault");

unsigned subscription_fail(sluice_v1_Error *ret, unsigned code, const char *format, ...)
{
    *ret = (sluice_v1_Error){ .code = (sluice_v1_ErrorCode)code };
    FORMAT_REST(ret->message, sizeof ret->message, format);
    return code;
}

unsigned subscription_tell_fault(const struct follow_fault *fault, sluice_v1_Error *ret)
{
    static const unsigned code[] = {
        [FOLLOW_NOT_READY] = CODE(NOT_READY),     [FOLLOW_AHEAD] = CODE(NOT_READY),
        [FOLLOW_INVALID] = CODE(SUBSCRIPTION),    [FOLLOW_TAKEN_BACK] = CODE(TAKEN_BACK),
        [FOLLOW_PRUNED] = CODE(LOG_BEGINS_LATER), [FOLLOW_EXPIRED] = CODE(LOG_BEGINS_LATER),
    };
    char position[POSITION_TEXT_BYTES] = "";

    *ret = (sluice_v1_Error)sluice_v1_Error_init_zero;
    if (fault->code == FOLLOW_OK)
        return 0;
    if (fault->resume.index != 0)
        position_text(position, &fault->resume);
    if (fault->code == FOLLOW_TAKEN_BACK)
        subscription_fail(
            ret, CODE(TAKEN_BACK),
            "%s has removed events: subscribe again after %s, and drop the later events "
            "that you have",
            position_cause_text(fault->cause), position);
    else
        subscription_fail(ret, code[fault->code], "%s", fault->message);
    memcpy(ret->position, position, sizeof position);
    return ret->code;
}
