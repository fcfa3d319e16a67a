/*
 * value.h - a JSON value as others read it: of a JSON text (base/json/json_tree.h), or of an event
 * that never was JSON (event/event_view.h).
 */
#ifndef SLUICE_BASE_VALUE_H
#define SLUICE_BASE_VALUE_H

#include <stdint.h>

enum value_kind {
    VALUE_NONE, /* there is no such member */
    VALUE_NULL,
    VALUE_FALSE,
    VALUE_TRUE,
    VALUE_NUMBER, /* text has it as it is written, so that nothing of it is lost */
    VALUE_TEXT,   /* text without quotes and escapes */
    VALUE_LIST,
    VALUE_OBJECT,
};

struct value {
    enum value_kind kind;
    uint32_t bytes;
    const char *text; /* not terminated; of numbers and texts */
};

#endif
