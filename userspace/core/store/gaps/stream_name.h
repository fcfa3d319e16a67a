/*
 * stream_name.h - tells from the name of a collector's stream which events it may have.
 *
 *   an exchange's channel   SOURCE/SYMBOL/CHANNEL       one source, one symbol and one type
 *   a multicast session     SOURCE/SESSION[/8 BYTES]    one source
 *   a broker's topic        all other names             any event: a message may name its source
 *
 * Sources and symbols may contain slashes, so a name can have several readings. Each one counts.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_STORE_GAPS_STREAM_NAME_H
#define SLUICE_STORE_GAPS_STREAM_NAME_H

#include "net/watch_list.h"
#include "proto/entry.pb.h"

bool stream_name_is_channel(const char *stream);
/* Tells a topic from a session, by the part of its name after the source and the slash. */
bool stream_name_is_topic(const char *rest);
/* May the stream's events have another source than its name says? */
bool stream_name_has_any_source(const char *stream);
/* Is this a stream of the source? Then ret gets its symbol and type, if it has only one. */
bool stream_name_read(const char *stream, const char *source, sluice_v1_Span *ret);
/* May the query read an event of the stream? The query's times and its pattern are not used. The
 * watch list beside it may be NULL. */
bool stream_name_concerns(const char *stream, const sluice_v1_QueryRequest *query,
                          const struct watch_list *watch);

#endif
