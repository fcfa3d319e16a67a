/*
 * stream.h - the protocol of producers and libsluice over TCP: frames.
 */
#ifndef SLUICE_INGEST_PROTOCOL_STREAM_H
#define SLUICE_INGEST_PROTOCOL_STREAM_H

#include "ingest/transport/connection.h"

extern const struct connection_frames stream_frames;

#endif
