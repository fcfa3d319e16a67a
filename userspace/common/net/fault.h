/*
 * fault.h - tells the kind of an error or a note that has come from a node.
 *
 * A sentence is for people, so a program decides by the kind beside it (FaultKind in
 * wire.proto). Nodes up to release 0.4 send no kind. Read a kind only with these functions,
 * which recognise the sentences of those nodes. They never return FAULT_KIND(UNSPECIFIED), and may
 * return a kind that only a later release knows.
 *
 * Thread:  any.
 */
#ifndef SLUICE_NET_FAULT_H
#define SLUICE_NET_FAULT_H

#include "proto/admin.pb.h"
#include "proto/node.pb.h"
#include "proto/wire.pb.h"

#define FAULT_KIND(name) sluice_v1_FaultKind_FAULT_##name

/* Returns the kind of an Error frame, which a node sends to a client. */
sluice_v1_FaultKind fault_of_error(const sluice_v1_Error *error);
/* Returns the kind of the refusal with which a node has answered another node's request. */
sluice_v1_FaultKind fault_of_reply(const sluice_v1_NodeReply *reply);
/* Returns the kind of the note that a member of the cluster has about its log. */
sluice_v1_FaultKind fault_of_member_note(const sluice_v1_NodeStatus *status);
/* Returns the kind of status->notes[i]. */
sluice_v1_FaultKind fault_of_status_note(const sluice_v1_StatusResponse *status, size_t i);

#endif
