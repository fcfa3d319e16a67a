/*
 * test_memory.c - limits of memory are found in cgroups of both versions, as a machine and as a
 * container shows them, and compared with what a configuration takes. So are idle cores.
 *
 * The files are this test's own, in the shape of the kernel's.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "doctor/cores.h"
#include "doctor/memory.h"
#include "doctor/memory_plan.h"

#define MIB ((uint64_t)1 << 20)

static char root[64];

static int set_up(void **state)
{
    snprintf(root, sizeof root, "/tmp/sluice-memory-XXXXXX");
    return mkdtemp(root) != NULL ? 0 : -1;
}

static int tear_down(void **state)
{
    char command[128];

    snprintf(command, sizeof command, "rm -r %s", root);
    return system(command);
}

/* With the directories on the way. */
static void put(const char *name, const char *text)
{
    char path[512];
    FILE *f;

    snprintf(path, sizeof path, "%s%s", root, name);
    for (char *at = path + strlen(root) + 1; (at = strchr(at, '/')) != NULL; at++) {
        *at = '\0';
        assert_true(mkdir(path, 0700) == 0 || errno == EEXIST);
        *at = '/';
    }
    f = fopen(path, "w");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static struct memory_limit limit_of_defaults(void)
{
    struct memory_limit l;
    struct config c;

    assert_int_equal(config_init_defaults(&c), 0);
    c.ingest.workers = 1;
    memory_limit(root, &c, &l);
    config_fini(&c);
    return l;
}

static uint64_t found(const char *what)
{
    const struct memory_limit l = limit_of_defaults();

    if (strstr(l.what, what) == NULL)
        fail_msg("%s instead of %s", l.what, what);
    return l.bytes;
}

#define V2_MOUNT "35 24 0:30 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n"

static void a_service_has_its_own_limit_or_one_above_it(void **state)
{
    put("/proc/self/mountinfo", "22 1 254:0 / / rw - ext4 /dev/vda rw\n" V2_MOUNT);
    put("/proc/self/cgroup", "0::/system.slice/sluiced.service\n");
    put("/sys/fs/cgroup/system.slice/sluiced.service/memory.max", "max\n");
    assert_true(found("this machine") > 0);
    put("/sys/fs/cgroup/system.slice/memory.max", "50331648\n");
    assert_int_equal(found("/system.slice/memory.max"), 48 * MIB);
    put("/sys/fs/cgroup/system.slice/sluiced.service/memory.max", "33554432\n");
    put("/sys/fs/cgroup/system.slice/sluiced.service/memory.swap.max", "0\n");
    assert_int_equal(found("/sluiced.service/memory.max"), 32 * MIB);
    assert_int_equal(limit_of_defaults().grace_bytes, 0);
    put("/sys/fs/cgroup/system.slice/memory.high", "25165824\n");
    assert_int_equal(found("/system.slice/memory.high"), 24 * MIB);
    assert_int_equal(limit_of_defaults().grace_bytes, 8 * MIB);
    put("/sys/fs/cgroup/system.slice/sluiced.service/memory.high", "0\n");
    assert_int_equal(found("/sluiced.service/memory.high"), 1);
}

static void a_container_sees_its_group_as_the_root(void **state)
{
    put("/proc/self/mountinfo", V2_MOUNT);
    put("/proc/self/cgroup", "0::/\n");
    put("/sys/fs/cgroup/memory.max", "33554432\n");
    assert_int_equal(found("/sys/fs/cgroup/memory.max"), 32 * MIB);
}

static void version_1_has_another_name_for_it(void **state)
{
    put("/proc/self/mountinfo",
        "33 24 0:28 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n"
        "34 24 0:29 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n" V2_MOUNT);
    put("/proc/self/cgroup", "9:name=systemd:/x\n4:memory:/docker/12ab\n3:cpu:/\n0::/\n");
    put("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    put("/sys/fs/cgroup/memory/docker/12ab/memory.limit_in_bytes", "33554432\n");
    assert_int_equal(found("/docker/12ab/memory.limit_in_bytes"), 32 * MIB);
}

/* Without a namespace for cgroups, the container's group is mounted, and has its whole path. */
static void version_1_in_a_container_has_the_hosts_path(void **state)
{
    put("/proc/self/mountinfo",
        "34 24 0:29 /docker/12ab /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n");
    put("/proc/self/cgroup", "4:memory:/docker/12ab\n");
    put("/sys/fs/cgroup/memory/memory.limit_in_bytes", "33554432\n");
    put("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes", "33554432\n");
    assert_int_equal(found("/cgroup/memory/memory.limit_in_bytes"), 32 * MIB);
    put("/sys/fs/cgroup/memory/memory.stat", "rss 1\nhierarchical_memory_limit 16777216\n");
    assert_int_equal(found("/cgroup/memory/memory.stat"), 16 * MIB);
}

static void what_is_no_limit_is_none(void **state)
{
    uint64_t machine = found("this machine"); /* there is no file at all */

    put("/proc/self/mountinfo", "x\n35 24 0:30 / /sys/fs/cgroup\n - cgroup2\n" V2_MOUNT);
    put("/proc/self/cgroup", "x\n0:\n0::/../../gone\n");
    put("/sys/fs/cgroup/memory.max", "");
    assert_int_equal(found("this machine"), machine);
}

static void what_does_not_fit_is_refused_with_settings_that_do(void **state)
{
    struct memory_limit limit = { .bytes = 128 * MIB, .what = "a test" };
    char sentence[MEMORY_SENTENCE_BYTES];
    unsigned long long dedupe;
    struct config c;
    const char *at;

    assert_int_equal(config_init_defaults(&c), 0);
    c.ingest.workers = 1;
    assert_int_equal(memory_check(&c, &limit, sentence), -ENOMEM);
    assert_non_null(strstr(sentence, "limited to 128 MiB (a test)"));
    at = strstr(sentence, " MiB): log.segment_bytes: 4MiB with dedupe.memory_bytes_max: ");
    assert_non_null(at);
    assert_int_equal(
        sscanf(strstr(at, "with"), "with dedupe.memory_bytes_max: %lluMiB fits", &dedupe), 1);
    assert_true(dedupe >= 16);
    c.dedupe.memory_bytes_max = dedupe * MIB;
    assert_int_equal(memory_check(&c, &limit, sentence), 1);
    c.log.segment_bytes = 4 * MIB;
    limit.bytes -= limit.bytes / 10; /* the advice leaves a reserve */
    assert_int_equal(memory_check(&c, &limit, sentence), 0);
    limit.bytes = 128 * MIB;
    /* Swap lets the node start, but it still has to lower its keys. */
    c.dedupe.memory_bytes_max = 256 * MIB;
    limit.grace_bytes = 4096 * MIB;
    assert_int_equal(memory_check(&c, &limit, sentence), 1);
    limit = (struct memory_limit){ .bytes = 200 * MIB };
    assert_int_equal(memory_check(&c, &limit, sentence), 1);
    limit.bytes = 72 * MIB;
    assert_int_equal(memory_check(&c, &limit, sentence), -ENOMEM);
    assert_non_null(strstr(sentence, "pipeline.blocks: 8 with dedupe.memory_bytes_max: "));
    limit.bytes = 16 * MIB;
    assert_int_equal(memory_check(&c, &limit, sentence), -ENOMEM);
    assert_non_null(strstr(sentence, "no settings fit"));
    limit.bytes = 1024 * MIB;
    assert_int_equal(memory_check(&c, &limit, sentence), 0);
    config_fini(&c);
}

/* Finds the least limit at which the configuration gets no warning. */
static uint64_t least_mib(const char *text)
{
    char error[CONFIG_ERROR_BYTES], sentence[MEMORY_SENTENCE_BYTES];
    struct memory_limit limit = { .bytes = MIB };
    static struct config c;

    if (config_parse("x", text, strlen(text), &c, error) != 0)
        fail_msg("%s", error);
    while (memory_check(&c, &limit, sentence) != 0)
        limit.bytes += MIB;
    config_fini(&c);
    return limit.bytes / MIB;
}

static void rings_that_give_way_count_as_small_ones(void **state)
{
#define TWO_CARDS "ingest: {workers: 1, xdp: {interfaces: [a, b]"
    assert_int_equal(least_mib(TWO_CARDS "}}"), least_mib(TWO_CARDS ", ring: 8192}}"));
}

static void rings_shrink_only_if_no_other_key_makes_room(void **state)
{
    static const char text[] = TWO_CARDS "}}";
    char error[CONFIG_ERROR_BYTES];
    struct memory_plan plan;
    struct config c;

    assert_int_equal(config_parse("", text, strlen(text), &c, error), 0);
    memory_plan(&c, 512 * MIB, &plan);
    assert_true(memory_plan_fits(&plan));
    assert_int_equal(c.ingest.xdp.ring, 131072);
    memory_plan(&c, 384 * MIB, &plan);
    assert_true(memory_plan_fits(&plan));
    assert_in_range(c.ingest.xdp.ring, 1024, 4096);
    config_fini(&c);
}

static void a_feed_counts_with_its_window_and_its_held_copies(void **state)
{
    assert_int_equal(least_mib("ingest: {workers: 2, feeds: {f: {"
                               "a: {group: '239.1.1.1:1', interface: lo},"
                               "b: {group: '239.1.1.2:1', interface: lo}}}}"),
                     least_mib("ingest: {workers: 2}") + 4 + 64);
}

static void the_log_cache_is_small_on_a_small_node(void **state)
{
    struct config c;

    assert_int_equal(config_init_defaults(&c), 0);
    c.ingest.workers = 1;
    assert_int_equal(memory_for_log_cache(&c, 100 * MIB), 0);
    assert_int_equal(memory_for_log_cache(&c, 256 * MIB), 4 * MIB);
    assert_int_equal(memory_for_log_cache(&c, 2048 * MIB), 128 * MIB);
    c.log.cache_bytes_max = MIB;
    assert_int_equal(memory_for_log_cache(&c, 2048 * MIB), 0);
    config_fini(&c);
}

static void the_pool_takes_only_spare_cores_and_memory(void **state)
{
    struct memory_need before, after;
    struct config c;

    assert_int_equal(config_init_defaults(&c), 0);
    assert_int_equal(memory_job_threads(&c, 64, 640 * MIB), 1);
    assert_int_equal(memory_job_threads(&c, 1, 65536 * MIB), 1);
    assert_int_equal(memory_job_threads(&c, 64, 65536 * MIB), 32);
    c.ingest.workers = 6;
    assert_int_equal(memory_job_threads(&c, 8, 65536 * MIB), 3);
    assert_int_equal(memory_job_threads(&c, 4, 65536 * MIB), 1);
    memory_need(&c, 640 * MIB, &before);
    c.jobs.threads = 5;
    memory_need(&c, 640 * MIB, &after);
    assert_int_equal(memory_job_threads(&c, 1, 640 * MIB), 5);
    assert_int_equal(after.full - before.full, (3 * 64 + 5 * 32) * MIB);
    config_fini(&c);
}

static const struct config *planned(const char *text, uint64_t mib, struct memory_plan *ret)
{
    char error[CONFIG_ERROR_BYTES];
    static struct config c, lowered;

    if (config_parse("x", text, strlen(text), &c, error) != 0)
        fail_msg("%s", error);
    memory_plan(&c, mib * MIB, ret);
    lowered = c;
    config_fini(&c);
    return &lowered;
}

static void the_plan_lowers_caches_first_and_never_segments(void **state)
{
    static const char both[] = "{archive: {url: /a}, table: {url: /t}}";
    struct memory_plan plan;
    const struct config *c;

    (void)planned(both, 4096, &plan);
    assert_true(plan.lowered_n == 0 && !plan.budget.is_tight);
    c = planned(both, 640, &plan);
    assert_true(memory_plan_fits(&plan) && plan.budget.is_tight);
    assert_int_equal(c->table.memory_bytes_max, 32 * MIB);
    assert_int_equal(c->dedupe.memory_bytes_max, 256 * MIB);
    c = planned(both, 256, &plan);
    assert_true(memory_plan_fits(&plan));
    assert_int_equal(c->dedupe.memory_bytes_max, 16 * MIB);
    c = planned(both, 200, &plan);
    assert_false(memory_plan_fits(&plan));
    assert_true(c->log.segment_bytes == 64 * MIB && c->archive.pack_bytes == 64 * MIB);
}

static void full_caches_leave_room_for_packs_an_index_and_readers(void **state)
{
    struct memory_plan plan;
    const struct config *c;
    uint64_t mib = 512;

    do
        c = planned("{jobs: {threads: 1}, table: {url: /t}}", ++mib, &plan);
    while (c->table.memory_bytes_max < 512 * MIB);
    assert_true(budget_usable(mib * MIB) - memory_without_jobs(c, mib * MIB) -
                    c->log.unpacked_bytes_max - c->log.cache_bytes_max >=
                c->log.segment_bytes / 2 + plan.budget.index_bytes + mib * MIB / 8 + 40 * MIB);
}

static void a_soft_limit_of_version_1_counts_as_far_as_the_node_can_work(void **state)
{
    struct memory_plan plan;

    put("/proc/self/mountinfo", "34 24 0:29 / /memory rw - cgroup cgroup rw,memory\n");
    put("/proc/self/cgroup", "4:memory:/task/node\n");
    put("/memory/task/memory.soft_limit_in_bytes", "268435456\n");
    assert_int_equal(found("/task/memory.soft_limit_in_bytes"), 256 * MIB);
    assert_false(limit_of_defaults().exceeds_soft);
    put("/memory/task/node/memory.soft_limit_in_bytes", "0\n");
    (void)planned("ingest: {workers: 1}", found("/node/memory.soft_limit_in_bytes") / MIB, &plan);
    assert_true(memory_plan_fits(&plan) && limit_of_defaults().exceeds_soft);
    put("/memory/task/memory.limit_in_bytes", "33554432\n");
    assert_int_equal(found("/task/memory.limit_in_bytes"), 32 * MIB);
}

static void a_plan_holds_until_a_restart_would_make_the_node_smaller(void **state)
{
    struct memory_plan plan;
    const struct config *c = planned("ingest: {workers: 1}", 65536, &plan);

    assert_true(memory_plan_holds(&plan, c, 8192 * MIB));
    assert_false(memory_plan_holds(&plan, c, 640 * MIB));
    c = planned("ingest: {workers: 1}", 640, &plan);
    assert_true(memory_plan_holds(&plan, c, 640 * MIB) && memory_plan_holds(&plan, c, 2048 * MIB));
    assert_false(memory_plan_holds(&plan, c, 512 * MIB));
}

/* Only the core that this thread may use has the given idle time. The next one has more. */
static struct cores_sample sample_at(const struct cores *c, unsigned second, long idle_ticks)
{
    struct cores_sample s;
    char text[256];

    snprintf(text, sizeof text, "cpu  %d 1 1 1 1 1\ncpu%d 1 1 1 %ld 1 1\ncpu%d 1 1 1 %ld 1 1\n",
             sched_getcpu(), sched_getcpu(), idle_ticks, sched_getcpu() + 1, 10 * idle_ticks);
    put("/proc/stat", idle_ticks >= 0 ? text : "");
    cores_sample(c, &s);
    s.at_ns = second * NS_PER_S;
    s.own_ns = second * NS_PER_S / 4;
    return s;
}

static void idle_cores_follow_the_affinity_and_the_quota(void **state)
{
    const long half = sysconf(_SC_CLK_TCK) / 2;
    static struct cores c;
    struct cores_sample s[4];
    cpu_set_t all, one;

    CPU_ZERO(&one);
    CPU_SET((unsigned)sched_getcpu(), &one);
    assert_int_equal(sched_getaffinity(0, sizeof all, &all), 0);
    assert_int_equal(sched_setaffinity(0, sizeof one, &one), 0);
    put("/proc/self/cgroup", "3:cpuset:/other\n2:cpu,cpuacct:/pod/node\n");
    put("/proc/self/mountinfo", "1 1 0:1 / /cpu rw - cgroup cgroup rw,cpu,cpuacct\n");
    cores_init(&c, root);
    s[0] = sample_at(&c, 1, half);
    s[1] = sample_at(&c, 2, 2 * half);
    put("/cpu/pod/cpu.stat", "nr_periods 9\nnr_throttled 1\n");
    s[2] = sample_at(&c, 3, 3 * half);
    s[3] = sample_at(&c, 4, -1);
    assert_int_equal(sched_setaffinity(0, sizeof all, &all), 0);
    assert_int_equal((int)(100 * cores_idle(&(struct cores_sample){ 0 }, &s[0])), 100);
    assert_int_equal((int)(100 * cores_idle(&s[0], &s[1])), 50);
    assert_int_equal((int)(100 * cores_idle(&s[1], &s[2])), 0);
    assert_int_equal((int)(100 * cores_idle(&s[2], &s[3])), 75); /* without /proc/stat */
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(idle_cores_follow_the_affinity_and_the_quota, set_up,
                                        tear_down),
        TEST(a_service_has_its_own_limit_or_one_above_it),
        TEST(a_container_sees_its_group_as_the_root),
        TEST(version_1_has_another_name_for_it),
        TEST(version_1_in_a_container_has_the_hosts_path),
        TEST(what_is_no_limit_is_none),
        TEST(what_does_not_fit_is_refused_with_settings_that_do),
        TEST(rings_that_give_way_count_as_small_ones),
        TEST(rings_shrink_only_if_no_other_key_makes_room),
        TEST(a_feed_counts_with_its_window_and_its_held_copies),
        TEST(the_plan_lowers_caches_first_and_never_segments),
        TEST(full_caches_leave_room_for_packs_an_index_and_readers),
        TEST(a_soft_limit_of_version_1_counts_as_far_as_the_node_can_work),
        TEST(a_plan_holds_until_a_restart_would_make_the_node_smaller),
        TEST(the_log_cache_is_small_on_a_small_node),
        TEST(the_pool_takes_only_spare_cores_and_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
