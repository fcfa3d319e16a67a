/*
 * event_private.h - what the files of event_view.h share, and the quick path to an event's fields
 * for table/columns/event_batch.c.
 */
#ifndef SLUICE_EVENT_EVENT_PRIVATE_H
#define SLUICE_EVENT_EVENT_PRIVATE_H

#include "event/event_view.h"

/* The fields of a message by their number. False: it is no protobuf. data may be NULL when bytes is
 * 0. */
bool event_fields_read(struct event_field *field, uint32_t fields, const void *data, size_t bytes);

/* The fields of the detail and of the enrichment. All are absent when there is none. */
const struct event_field *event_detail(struct event_view *v);
const struct event_field *event_enrichment(struct event_view *v);

/* The bytes that the producer sent: the view's event without the enrichment. */
size_t event_sent_bytes(const struct event_view *v);
/* Does the event have a protobuf field that Sluice does not read, in any of its messages? */
bool event_has_own_fields(struct event_view *v);

/* Walks what a message has under one field number. */
void event_walk_begin(struct event_walk *w, const uint8_t *data, size_t bytes, uint32_t tag);

#endif
