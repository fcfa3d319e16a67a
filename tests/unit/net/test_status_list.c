/*
 * test_status_list.c - the status's lists arrive whole in pages, and StatusResponse does not grow.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <pb_common.h>
#include <stdio.h>
#include <string.h>

#include "net/fault.h"
#include "net/status_list.h"

/* The last release's commands cannot decode a longer list or text. */
#define LAYOUT_RELEASED UINT64_C(0x4a2851d745375805)

/* Hashes the number, type and limits of each field, also in the messages within (FNV-1a). */
static uint64_t hash_layout(uint64_t hash, const pb_msgdesc_t *message)
{
    pb_field_iter_t f;

    for (bool more = pb_field_iter_begin(&f, message, NULL); more; more = pb_field_iter_next(&f)) {
        const bool is_message = PB_LTYPE_IS_SUBMSG(f.type);
        const uint64_t facts[] = { f.tag, f.type, f.array_size, is_message ? 0 : f.data_size };

        for (size_t i = 0; i < sizeof facts / sizeof *facts; i++)
            hash = (hash ^ facts[i]) * 0x100000001b3u;
        if (is_message)
            hash = hash_layout(hash, f.submsg_desc);
    }
    return hash;
}

static void status_response_is_as_in_the_last_release(void **state)
{
    if (hash_layout(0, sluice_v1_StatusResponse_fields) != LAYOUT_RELEASED)
        fail_msg("StatusResponse or a message within it has changed; add to StatusItem instead");
}

static struct status_list list_of(unsigned jobs, unsigned notes)
{
    struct status_list l = { 0 };
    sluice_v1_JobStatus job = { 0 };
    char text[32];

    for (job.steps = 0; job.steps < jobs; job.steps++)
        status_list_add_job(&l, &job);
    for (unsigned i = 0; i < 2 * notes; i++) { /* each note twice */
        snprintf(text, sizeof text, "note %u", i % notes);
        status_list_add_note(&l, FAULT_KIND(PROOFS), text);
    }
    return l;
}

static struct status_list read_pages(const struct status_list *l, sluice_v1_StatusPageRequest r)
{
    struct status_list got = { 0 };

    do {
        sluice_v1_StatusPage page = { 0 };

        status_list_page(l, &r, &page);
        assert_true(r.items_max == 0 || page.items_count <= r.items_max);
        status_list_add_page(&got, &page);
        r.first = page.next;
    } while (r.first != 0);
    return got;
}

static void pages_of_any_size_have_each_item_once(void **state)
{
    struct status_list l = list_of(40, 24);

    l.memory.limit_bytes = 1;
    l.work.index_maker = 2;
    l.facts.spans_rejected = 3;
    for (uint32_t items_max = 0; items_max <= 70; items_max++) {
        struct status_list got =
            read_pages(&l, (sluice_v1_StatusPageRequest){ .items_max = items_max });

        assert_int_equal(got.jobs_count, 40);
        assert_int_equal(got.notes_count, 24);
        assert_int_equal(got.memory.limit_bytes, 1);
        assert_int_equal(got.work.index_maker, 2);
        assert_int_equal(got.facts.spans_rejected, 3);
        for (size_t i = 0; i < got.jobs_count; i++)
            assert_int_equal(got.jobs[i].steps, i);
        assert_memory_equal(got.notes, l.notes, 24 * sizeof *l.notes);
        status_list_fini(&got);
    }
    status_list_fini(&l);
}

static void a_client_gets_only_its_sections(void **state)
{
    const sluice_v1_StatusPageRequest r = { .sections = STATUS_SECTION(note) | UINT64_C(1) << 60 };
    struct status_list l = list_of(40, 40), got = read_pages(&l, r);

    assert_int_equal(got.jobs_count, 0);
    assert_int_equal(got.notes_count, 40);
    status_list_fini(&got);
    got = read_pages(&l, (sluice_v1_StatusPageRequest){ .first = UINT32_MAX });
    assert_int_equal(got.jobs_count + got.notes_count, 0);
    status_list_fini(&l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(status_response_is_as_in_the_last_release),
        cmocka_unit_test(pages_of_any_size_have_each_item_once),
        cmocka_unit_test(a_client_gets_only_its_sections),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
