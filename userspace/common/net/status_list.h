/*
 * status_list.h - the parts of a node's status that can grow: jobs, notes, memory, shared work
 * and single facts.
 *
 * StatusResponse cannot grow, because commands decode it into arrays of fixed sizes. So these
 * lists travel in the pages of a StatusPageRequest. To add a section to the status, add a
 * member to StatusItem, to struct status_list and to STATUS_SECTIONS, and handle it in
 * status_list_page(), status_list_add_page() and status_list_fini().
 *
 * Thread:  any, one for each list.
 * Memory:  a list starts as zeros, and grows on the heap until status_list_fini().
 * Errors:  an item that cannot be added sets `error`, so that the caller checks only once.
 */
#ifndef SLUICE_NET_STATUS_LIST_H
#define SLUICE_NET_STATUS_LIST_H

#include "proto/admin.pb.h"

#define STATUS_SECTION(member) (UINT64_C(1) << sluice_v1_StatusItem_##member##_tag)
#define STATUS_SECTIONS                                                                            \
    (STATUS_SECTION(job) | STATUS_SECTION(note) | STATUS_SECTION(memory) | STATUS_SECTION(work) |  \
     STATUS_SECTION(facts))
#define STATUS_PAGE_ITEMS pb_arraysize(sluice_v1_StatusPage, items)
#define STATUS_NOTE_BYTES pb_membersize(sluice_v1_StatusNote, text)

struct status_list {
    sluice_v1_JobStatus *jobs;
    sluice_v1_StatusNote *notes;
    size_t jobs_count, jobs_room, notes_count, notes_room;
    sluice_v1_MemoryStatus memory; /* limit_bytes is 0 if the node has not sent it */
    sluice_v1_SharedWork work;     /* zeros if the node has not sent it */
    sluice_v1_NodeFacts facts;     /* the same */
    int error;                     /* 0, or -ENOMEM if the list is incomplete */
};

/* Frees the items, and leaves an empty list. */
void status_list_fini(struct status_list *l);

void status_list_add_job(struct status_list *l, const sluice_v1_JobStatus *job);
/* Does nothing if the list already has a note with this text. */
void status_list_add_note(struct status_list *l, sluice_v1_FaultKind kind, const char *text);
bool status_list_has_note(const struct status_list *l, const char *text);
/* Returns the text of the first note of this kind, or NULL. */
const char *status_list_find_note(const struct status_list *l, sluice_v1_FaultKind kind);

/* Fills in the requested page of the list. ret is zeroed. */
void status_list_page(const struct status_list *l, const sluice_v1_StatusPageRequest *request,
                      sluice_v1_StatusPage *ret);
void status_list_add_page(struct status_list *l, const sluice_v1_StatusPage *page);

#endif
