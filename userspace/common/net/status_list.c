/*
 * status_list.c - see status_list.h.
 */
#include "net/status_list.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/utf8.h"

void status_list_fini(struct status_list *l)
{
    free(l->jobs);
    free(l->notes);
    *l = (struct status_list){ 0 };
}

void status_list_add_job(struct status_list *l, const sluice_v1_JobStatus *job)
{
    assert(l->jobs_count <= l->jobs_room);
    if (ALLOC_GROW(l->jobs, l->jobs_room, l->jobs_count + 1))
        l->jobs[l->jobs_count++] = *job;
    else
        l->error = -ENOMEM;
}

bool status_list_has_note(const struct status_list *l, const char *text)
{
    for (size_t i = 0; i < l->notes_count; i++) {
        if (strcmp(l->notes[i].text, text) == 0)
            return true;
    }
    return false;
}

const char *status_list_find_note(const struct status_list *l, sluice_v1_FaultKind kind)
{
    for (size_t i = 0; i < l->notes_count; i++) {
        if (l->notes[i].kind == kind)
            return l->notes[i].text;
    }
    return NULL;
}

/* A truncated text may end within a character, which protobuf does not allow in a string. */
static void copy_text(char *to, size_t bytes, const char *text)
{
    snprintf(to, bytes, "%.*s", (int)bytes - 1, text);
    if (strlen(text) >= bytes)
        utf8_make_plain(to);
}

void status_list_add_note(struct status_list *l, sluice_v1_FaultKind kind, const char *text)
{
    sluice_v1_StatusNote note = { .kind = kind };

    assert(l->notes_count <= l->notes_room);
    copy_text(note.text, sizeof note.text, text);
    if (status_list_has_note(l, note.text))
        return;
    if (ALLOC_GROW(l->notes, l->notes_room, l->notes_count + 1))
        l->notes[l->notes_count++] = note;
    else
        l->error = -ENOMEM;
}

/* --- pages ------------------------------------------------------------------------------------ */

void status_list_page(const struct status_list *l, const sluice_v1_StatusPageRequest *request,
                      sluice_v1_StatusPage *ret)
{
    const uint64_t sections = request->sections ?: STATUS_SECTIONS;
    const size_t jobs = (sections & STATUS_SECTION(job)) != 0 ? l->jobs_count : 0;
    const size_t notes = (sections & STATUS_SECTION(note)) != 0 ? l->notes_count : 0;
    const bool has_memory = (sections & STATUS_SECTION(memory)) != 0 && l->memory.limit_bytes > 0;
    const bool has_work = (sections & STATUS_SECTION(work)) != 0;
    const bool has_facts = (sections & STATUS_SECTION(facts)) != 0;
    const size_t items = jobs + notes + has_memory + has_work + has_facts;
    const size_t items_max = MIN(request->items_max ?: UINT32_MAX, STATUS_PAGE_ITEMS);
    size_t at = request->first;

    assert(l->error == 0 && ret->items_count == 0);
    for (; at < items && ret->items_count < items_max; at++) {
        sluice_v1_StatusItem *item = &ret->items[ret->items_count++];

        if (at < jobs) {
            item->which_section = sluice_v1_StatusItem_job_tag;
            item->section.job = l->jobs[at];
        } else if (at < jobs + notes) {
            item->which_section = sluice_v1_StatusItem_note_tag;
            item->section.note = l->notes[at - jobs];
        } else if (at < jobs + notes + has_memory) {
            item->which_section = sluice_v1_StatusItem_memory_tag;
            item->section.memory = l->memory;
        } else if (at < jobs + notes + has_memory + has_work) {
            item->which_section = sluice_v1_StatusItem_work_tag;
            item->section.work = l->work;
        } else {
            assert(has_facts && at + 1 == items);
            item->which_section = sluice_v1_StatusItem_facts_tag;
            item->section.facts = l->facts;
        }
    }
    ret->next = at < items ? (uint32_t)at : 0;
    assert(ret->next == 0 || ret->next > request->first);
}

void status_list_add_page(struct status_list *l, const sluice_v1_StatusPage *page)
{
    assert(page->items_count <= STATUS_PAGE_ITEMS);
    for (pb_size_t i = 0; i < page->items_count; i++) {
        const sluice_v1_StatusItem *item = &page->items[i];

        if (item->which_section == sluice_v1_StatusItem_job_tag)
            status_list_add_job(l, &item->section.job);
        else if (item->which_section == sluice_v1_StatusItem_note_tag)
            status_list_add_note(l, item->section.note.kind, item->section.note.text);
        else if (item->which_section == sluice_v1_StatusItem_memory_tag)
            l->memory = item->section.memory;
        else if (item->which_section == sluice_v1_StatusItem_work_tag)
            l->work = item->section.work;
        else if (item->which_section == sluice_v1_StatusItem_facts_tag)
            l->facts = item->section.facts;
    }
}
