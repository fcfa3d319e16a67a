/*
 * fault.c - see fault.h. This file knows the sentences of nodes that send no kind.
 *
 * The texts here are copies of what those releases say. They share no macro with the code that
 * writes today's sentences, because they must stay as they are when a sentence is reworded.
 */
#include "net/fault.h"

#include <assert.h>
#include <string.h>

static bool begins(const char *sentence, const char *words)
{
    return strncmp(sentence, words, strlen(words)) == 0;
}

sluice_v1_FaultKind fault_of_error(const sluice_v1_Error *error)
{
    if (error->kind != FAULT_KIND(UNSPECIFIED))
        return error->kind;
    if (begins(error->message, "the node may lack committed trades"))
        return FAULT_KIND(NODE_BEHIND);
    if (begins(error->message, "the other region has not confirmed the stored trades"))
        return FAULT_KIND(REGION_UNCONFIRMED);
    return FAULT_KIND(OTHER);
}

sluice_v1_FaultKind fault_of_reply(const sluice_v1_NodeReply *reply)
{
    if (reply->kind != FAULT_KIND(UNSPECIFIED))
        return reply->kind;
    if (strstr(reply->sentence, " does not know this request") != NULL)
        return FAULT_KIND(UNKNOWN_REQUEST);
    return FAULT_KIND(OTHER);
}

sluice_v1_FaultKind fault_of_member_note(const sluice_v1_NodeStatus *status)
{
    if (status->note_kind != FAULT_KIND(UNSPECIFIED))
        return status->note_kind;
    if (begins(status->note, "a failover has taken back a prune"))
        return FAULT_KIND(PRUNE_TAKEN_BACK);
    return FAULT_KIND(OTHER);
}

sluice_v1_FaultKind fault_of_status_note(const sluice_v1_StatusResponse *status, size_t i)
{
    assert(i < status->notes_count);
    const char *note = status->notes[i];

    if (i < status->note_kinds_count && status->note_kinds[i] != FAULT_KIND(UNSPECIFIED))
        return status->note_kinds[i];
    if (begins(note, "tree:") || begins(note, "checkpoint") ||
        strcmp(note, status->signed_status.problem) == 0)
        return FAULT_KIND(PROOFS);
    if (begins(note, "disk full:"))
        return FAULT_KIND(DISK_FULL);
    if (begins(note, "gaps are not tracked"))
        return FAULT_KIND(GAPS_UNTRACKED);
    return FAULT_KIND(OTHER);
}
