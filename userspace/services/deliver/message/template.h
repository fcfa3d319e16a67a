/*
 * template.h - a text with fields like {{symbol}}, which an event fills in.
 *
 * The author of a rule writes the text, and anybody may have written the event. So a template knows
 * the kind of text that it makes, and escapes each value for it.
 *
 * Thread:  a template never changes, so threads share it.
 * Memory:  borrows its text.
 * Errors:  template_read() refuses a text whose structure a value could change.
 */
#ifndef SLUICE_DELIVER_MESSAGE_TEMPLATE_H
#define SLUICE_DELIVER_MESSAGE_TEMPLATE_H

#include "base/output/buffer.h"
#include "config/spec.h"
#include "event/event_json.h"

#define TEMPLATE_BYTES_MAX 16384u
/* The fields that are not part of an event. */
#define TEMPLATE_OWN_FIELDS "rule", "key", "error", "attempts", "count", "secret", "event"

#define TEMPLATE_FIELDS_MAX 64u
/* A value in a line, a header or a subject is cut after so many bytes. */
#define TEMPLATE_SHORT_BYTES 256u

struct schemas;

enum template_context {
    TEMPLATE_JSON,    /* a value is escaped inside a string, and is a JSON value elsewhere */
    TEMPLATE_TEXT,    /* its control characters become spaces */
    TEMPLATE_LINE,    /* the same, and the template has no line break */
    TEMPLATE_FORM,    /* percent-encoded, for application/x-www-form-urlencoded */
    TEMPLATE_HEADER,  /* percent-encoded where it is no plain ASCII, or a delimiter of HTTP */
    TEMPLATE_SUBJECT, /* of NATS: percent-encoded, so that it stays within its token */
    TEMPLATE_CONTEXTS,
};

struct template
{
    struct template_part *part; /* NULL: there is no template */
    uint32_t parts;
    enum template_context context;
    bool of_event;   /* a field comes from the event */
    bool has_secret; /* one is {{secret}} */
};

struct template_values {
    struct event_view *view;  /* may be NULL unless of_event */
    enum event_shape shape;   /* of {{event}} */
    struct json_slice result; /* of a flow; if there is one, it is {{event}} */
    const char *rule, *key;
    const char *error, *secret; /* may be NULL */
    unsigned attempts;
    uint64_t count;         /* of the events in the delivery */
    struct buffer *scratch; /* for the renderer's own use */
};

/* Reads the scalar n. Returns 0, -EINVAL or -ENOMEM; ret needs template_fini() in every case. */
int template_read(struct template *ret, const struct yaml_node *n, enum template_context context,
                  struct text_fault *f);
void template_fini(struct template *t);

/* Would these schemas accept the template, too, and give its names the same fields? Returns 0, or
 * -EINVAL and a fault without a place. */
int template_check_again(const struct template *t, const struct schemas *all, struct text_fault *f);

/* Appends to out. Returns 0, or -EBADMSG if the event cannot be read. */
int template_render(const struct template *t, const struct template_values *v, struct buffer *out);

/* The value of {{event}}. Returns 0 or -EBADMSG. */
int template_put_whole(struct buffer *out, const struct template_values *v);
/* An event in one of the forms of docs/reference/events.md. Returns 0 or -EBADMSG. */
int template_put_event(struct buffer *out, struct event_view *view, enum event_shape shape);
/* Appends any text as a field of that context would be; for TEMPLATE_JSON, inside a string. */
void template_escape(struct buffer *out, enum template_context context, const char *text,
                     size_t bytes);

#endif
