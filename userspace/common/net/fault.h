/*
 * fault.h - names the kind of an error or a note that has come from a node.
 *
 * A sentence is for people, so a program decides by the kind beside it (FaultKind in
 * proto/sluice/v1/wire.proto). It treats a kind that it does not know as FAULT_KIND(OTHER).
 *
 * Thread:  any.
 */
#ifndef SLUICE_NET_FAULT_H
#define SLUICE_NET_FAULT_H

#include "proto/admin.pb.h"
#include "proto/node.pb.h"
#include "proto/wire.pb.h"

#define FAULT_KIND(name) sluice_v1_FaultKind_FAULT_##name

#endif
