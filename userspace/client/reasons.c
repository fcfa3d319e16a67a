/*
 * reasons.c - the names of the reasons in receipts, and which of them are transient.
 */
#include "client/sluice.h"

#include "proto/wire.pb.h"

const char *sluice_reason_name(uint32_t reason)
{
#define NAME(name) [sluice_v1_Reason_##name] = #name
    static const char *const names[] = {
        [sluice_v1_Reason_REASON_NONE] = "ACCEPTED",
        NAME(DECODE_MALFORMED),
        NAME(DECODE_BOUNDS),
        NAME(TYPE_UNKNOWN),
        NAME(TYPE_NOT_ADMITTED),
        NAME(TYPE_DETAIL_MISMATCH),
        NAME(SOURCE_MISSING),
        NAME(UTF8_INVALID),
        NAME(TIMESTAMP_MISSING),
        NAME(TIMESTAMP_PAST),
        NAME(TIMESTAMP_FUTURE),
        NAME(VALUE_OUT_OF_RANGE),
        NAME(ENRICHMENT_PRESENT),
        NAME(ID_CONFLICT),
        NAME(OVERLOADED),
        NAME(DISK_FULL),
        NAME(STOPPING),
        NAME(STAGE_TIMEOUT),
        NAME(BATCH_TOO_LARGE),
        NAME(FIELD_REPEATED),
        NAME(SAMPLED_OUT),
        NAME(RATE_LIMITED),
        NAME(NOT_LEADER),
        NAME(REGION_UNREACHABLE),
        NAME(PAUSED),
        NAME(SOURCE_NOT_PERMITTED),
        NAME(SENDER_RATE_LIMITED),
        NAME(EXTRA_INVALID),
        NAME(UPGRADE_UNFINISHED),
        NAME(ARCHIVE_UNREADABLE),
        NAME(TRADES_UNCHECKED),
        NAME(WITHDRAWN),
        NAME(BODY_INVALID),
        NAME(DUPLICATE),
    };
#undef NAME

    static_assert(sizeof(names) / sizeof(names[0]) == _sluice_v1_Reason_MAX + 1,
                  "every reason has a name");
    if (reason < sizeof(names) / sizeof(names[0]) && names[reason])
        return names[reason];
    return "UNKNOWN";
}

int sluice_reason_is_transient(uint32_t reason)
{
    return reason == sluice_v1_Reason_NOT_LEADER || reason == sluice_v1_Reason_OVERLOADED ||
           reason == sluice_v1_Reason_DISK_FULL || reason == sluice_v1_Reason_STOPPING ||
           reason == sluice_v1_Reason_STAGE_TIMEOUT ||
           reason == sluice_v1_Reason_REGION_UNREACHABLE || reason == sluice_v1_Reason_PAUSED ||
           reason == sluice_v1_Reason_SENDER_RATE_LIMITED ||
           reason == sluice_v1_Reason_UPGRADE_UNFINISHED ||
           reason == sluice_v1_Reason_ARCHIVE_UNREADABLE;
}
