/*
 * test_doctor.c - `sluice doctor` finds each thing that hurts, with its cost and its remedy, and
 * nothing on a good host.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "doctor/checks.h"
#include "tests/lib/pki_rig.h"

#define DAY_S 86400

static struct config config;
static struct doctor d;

static int begin(void **state)
{
    assert_int_equal(config_init_defaults(&config), 0);
    d = (struct doctor){ .config = &config };
    return 0;
}

static int end(void **state)
{
    config_fini(&config);
    return 0;
}

/* The only finding is of this level, and contains the text. */
static void only(enum doctor_level level, const char *text)
{
    assert_int_equal(d.n, 1);
    if (strstr(d.at[0].what, text) == NULL || d.at[0].level != level)
        fail_msg("no '%s' of level %d but: %d %s", text, level, d.at[0].level, d.at[0].what);
    /* A problem comes with its cost and its remedy. */
    if (level != DOCTOR_GOOD) {
        assert_true(d.at[0].cost[0] != '\0' || level == DOCTOR_NOTE);
        assert_true(d.at[0].remedy[0] != '\0');
    }
    d.n = 0;
}

/* A finding of this level contains the text. */
static void one_is(enum doctor_level level, const char *text)
{
    for (unsigned i = 0; i < d.n; i++) {
        if (d.at[i].level == level && strstr(d.at[i].what, text) != NULL)
            return;
    }
    fail_msg("no finding of level %d has '%s'", level, text);
}

static void old_kernels_are_found(void **state)
{
    static const char *const old[] = { "5.10.0-28-amd64", "6.0.9", "3.2", "plan9" };
    static const char *const good[] = { "6.1.0-28-amd64", "6.12", "7.0.1-rc1" };

    for (size_t i = 0; i < sizeof old / sizeof *old; i++) {
        doctor_judge_release(&d, old[i]);
        only(DOCTOR_NOTE, old[i]);
    }
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        doctor_judge_release(&d, good[i]);
        only(DOCTOR_GOOD, good[i]);
    }
}

static void limits_of_the_host_are_found(void **state)
{
    doctor_judge_huge_pages(&d, "always madvise [never]");
    only(DOCTOR_NOTE, "huge pages are off");
    doctor_judge_huge_pages(&d, "always [madvise] never");
    only(DOCTOR_GOOD, "huge pages");
    config.ingest.workers = 2;
    doctor_judge_descriptors(&d, 1024);
    only(DOCTOR_NOTE, "1024 files, and 9192 are wanted");
    doctor_judge_descriptors(&d, 9192);
    only(DOCTOR_GOOD, "enough files");
    doctor_judge_buffers(&d, 212992);
    only(DOCTOR_NOTE, "rmem_max is 212992");
    doctor_judge_buffers(&d, config.ingest.udp.receive_buffer_bytes);
    doctor_judge_tcp_buffer(&d, "tcp_wmem", "4096\t16384\t4194304");
    config.node.region = 2;
    doctor_judge_tcp_buffer(&d, "tcp_wmem", "4096\t16384\t16777216");
    assert_int_equal(d.n, 0);
    doctor_judge_tcp_buffer(&d, "tcp_wmem", "4096\t16384\t4194304");
    only(DOCTOR_NOTE, "tcp_wmem limits a TCP buffer to 4194304");
    config.node.region = 1;
    config.peer.listen.port = 7401;
    doctor_judge_tcp_buffer(&d, "tcp_wmem", "4096\t16384\t4194304");
    only(DOCTOR_NOTE, "tcp_wmem limits");
    d.has_one_region = true;
    doctor_judge_tcp_buffer(&d, "tcp_wmem", "4096\t16384\t4194304");
    assert_int_equal(d.n, 0);
}

static void a_clock_that_nobody_sets_is_found(void **state)
{
    struct timex t = { .maxerror = 16000000, .status = STA_UNSYNC };

    doctor_judge_clock(&d, TIME_ERROR, &t);
    only(DOCTOR_DANGER, "not synchronised");
    t = (struct timex){ .maxerror = 2500000, .status = STA_PLL };
    doctor_judge_clock(&d, TIME_OK, &t);
    only(DOCTOR_NOTE, "off by 2.5 s");
    t.maxerror = 3500;
    doctor_judge_clock(&d, TIME_OK, &t);
    only(DOCTOR_GOOD, "within 3.5 ms");
    doctor_judge_clock(&d, -1, &t);
    only(DOCTOR_NOTE, "not known");
}

static void file_systems_are_judged(void **state)
{
    const uint64_t gib = (uint64_t)1 << 30;
    struct doctor_disk disk = { .directory = "/d",
                                .type = EXT4_SUPER_MAGIC,
                                .bytes = 100 * gib,
                                .free_bytes = 50 * gib,
                                .direct = true,
                                .write_ns = 80000 };
    static const struct {
        long type;
        const char *name;
    } unfit[] = { { TMPFS_MAGIC, "tmpfs" },
                  { NFS_SUPER_MAGIC, "NFS" },
                  { (long)(int)CIFS_SUPER_MAGIC, "SMB" }, /* as some kernels sign-extend it */
                  { OVERLAYFS_SUPER_MAGIC, "container" } };

    doctor_judge_disk(&d, &disk);
    for (unsigned i = 0; i < d.n; i++)
        assert_int_equal(d.at[i].level, DOCTOR_GOOD);
    one_is(DOCTOR_GOOD, "a durable write takes 0.08 ms");
    for (size_t i = 0; i < sizeof unfit / sizeof *unfit; i++) {
        d.n = 0;
        disk.type = unfit[i].type;
        doctor_judge_disk(&d, &disk);
        one_is(DOCTOR_DANGER, unfit[i].name);
    }
    disk = (struct doctor_disk){ .directory = "/d", .bytes = 100 * gib, .free_bytes = 9 * gib };
    disk.write_ns = 25000000;
    d.n = 0;
    doctor_judge_disk(&d, &disk);
    one_is(DOCTOR_DANGER, "no direct I/O");
    one_is(DOCTOR_NOTE, "9.0 GiB free, of 100.0");
    one_is(DOCTOR_NOTE, "takes 25.0 ms");
    disk.free_bytes = config.log.disk_free_bytes_min;
    doctor_judge_disk(&d, &disk);
    one_is(DOCTOR_DANGER, "only 64 MiB free");
}

static void a_directory_that_is_not_there_yet_is_examined(void **state)
{
    char dir[FIXTURE_DIR_BYTES];

    fixture_dir_make(dir);
    snprintf(config.data.dir, sizeof config.data.dir, "%s/a/b/c", dir);
    doctor_disk(&d);
    one_is(DOCTOR_GOOD, "free");
    assert_int_equal(rmdir(dir), 0); /* nothing was left there */
}

static void taken_ports_are_found(void **state)
{
    struct sockaddr_in at = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    socklen_t bytes = sizeof at;
    char text[64];

    assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&at, &bytes), 0);
    config.ingest.address.n = 1;
    config.ingest.tcp.enabled = false;
    config.ingest.port = ntohs(at.sin_port);
    doctor_network(&d);
    snprintf(text, sizeof text, "UDP 127.0.0.1:%u: Address already in use", config.ingest.port);
    one_is(DOCTOR_DANGER, text);
    /* By the node itself. */
    d.n = 0;
    d.node = getpid();
    doctor_network(&d);
    one_is(DOCTOR_GOOD, "the node that runs here");
    d.node = 0;
    close(fd);
    d.n = 0;
    doctor_network(&d);
    one_is(DOCTOR_GOOD, "the ports are free");
    /* 192.0.2.0/24 is for documentation (RFC 5737): no machine has it. */
    config.ingest.address.at[0].ip.s6_addr[12] = 192;
    config.ingest.address.at[0].ip.s6_addr[13] = 0;
    config.ingest.address.at[0].ip.s6_addr[14] = 2;
    doctor_network(&d);
    one_is(DOCTOR_DANGER, "Cannot assign requested address");
}

static void missing_interfaces_are_found(void **state)
{
    config.ingest.udp.enabled = config.ingest.tcp.enabled = false;
    config.ingest.xdp.interfaces.n = 1;
    strcpy(config.ingest.xdp.interfaces.at[0], "nocard0");
    doctor_network(&d);
    one_is(DOCTOR_DANGER, "no interface nocard0");
}

static void use(const struct tls_files *files)
{
    snprintf(config.tls.ca, sizeof config.tls.ca, "%s", files->ca);
    snprintf(config.tls.cert, sizeof config.tls.cert, "%s", files->cert);
    snprintf(config.tls.key, sizeof config.tls.key, "%s", files->key);
    d.n = 0;
    doctor_certificates(&d);
}

static void certificates_that_end_are_found(void **state)
{
    struct pki_files files;
    struct pki pki;

    doctor_certificates(&d);
    assert_int_equal(d.n, 0); /* without TLS */
    pki_open(&pki);
    config.node.id = 3;
    pki_add(&pki, "good", CERTIFICATE_NODE, 3);
    use(pki_files(&pki, "good", &files));
    one_is(DOCTOR_GOOD, "good.crt is good for another 36");
    one_is(DOCTOR_GOOD, "ca.crt is good for another");
    pki_add_dated(&pki, "soon", CERTIFICATE_NODE, 3, -DAY_S, 5 * DAY_S + 60);
    use(pki_files(&pki, "soon", &files));
    one_is(DOCTOR_DANGER, "soon.crt expires in 5 days");
    pki_add_dated(&pki, "later", CERTIFICATE_NODE, 3, -DAY_S, 20 * DAY_S + 60);
    use(pki_files(&pki, "later", &files));
    one_is(DOCTOR_NOTE, "later.crt expires in 20 days");
    pki_add(&pki, "other", CERTIFICATE_NODE, 4);
    use(pki_files(&pki, "other", &files));
    one_is(DOCTOR_DANGER, "is not of node 3");
    pki_add_dated(&pki, "past", CERTIFICATE_NODE, 3, -9 * DAY_S, -DAY_S);
    use(pki_files(&pki, "past", &files));
    one_is(DOCTOR_DANGER, "past.crt");
    pki_close(&pki);
}

static void missing_directories_of_rules_are_found(void **state)
{
    doctor_rules(&d);
    assert_int_equal(d.n, 0);
    strcpy(config.rules.secrets_dir, "/");
    doctor_rules(&d);
    only(DOCTOR_GOOD, "rules.secrets_dir");
    strcpy(config.rules.secrets_dir, "/dev/null");
    doctor_rules(&d);
    only(DOCTOR_DANGER, "Not a directory");
    config.rules.secrets_dir[0] = '\0';
    strcpy(config.rules.files_dir, "/no/such/directory");
    doctor_rules(&d);
    only(DOCTOR_DANGER, "rules.files_dir");
}

/* Devices as sysfs shows them: LVM on md on two LUKS devices, and a mirror with a plain half. */
static const char made_up_sysfs[] =
    "cd %s && mkdir -p dev/block fs/btrfs/good/devices fs/btrfs/mixed/devices && "
    "dev() { n=$1; mkdir -p all/$n/slaves all/$n/dm; ln -s ../../all/$n dev/block/9:$2; "
    "  [ -z \"$3\" ] || echo $3 >all/$n/dm/uuid; shift 3; "
    "  for s; do ln -s $PWD/all/$s all/$n/slaves/; done; } && "
    "dev sda 0 '' && dev dm-0 1 CRYPT-LUKS2-a sda && dev dm-1 2 CRYPT-PLAIN-b sda && "
    "dev md0 3 '' dm-0 dm-1 && dev md0/md0p1 4 '' && touch all/md0/md0p1/partition && "
    "dev dm-2 5 LVM-c md0/md0p1 && dev md1 6 '' dm-0 sda && dev dm-3 7 CRYPT-VERITY-d sda && "
    "ln -s $PWD/all/dm-0 fs/btrfs/good/devices && "
    "ln -s $PWD/all/dm-1 $PWD/all/sda fs/btrfs/mixed/devices";

static void the_encryption_of_the_disk_is_found(void **state)
{
    static const struct {
        struct doctor_mount mount;
        unsigned minor;
        const char *text;
    } cases[] = {
        { { .fscrypt = true }, 0, "is encrypted by fscrypt" },
        { { 0 }, 0, "is not encrypted" },
        { { 0 }, 1, "is encrypted by dm-crypt" },
        { { 0 }, 5, "is encrypted by dm-crypt" },
        { { 0 }, 6, "is not encrypted" },
        { { 0 }, 7, "is not encrypted" },
        { { .source = "/dev/dm-0" }, 99, "is encrypted by dm-crypt" },
        { { .source = "/dev/dm-1" }, 99, "is not encrypted" },
        { { 0 }, 99, "is not known" },
    };
    char sys[] = "/tmp/sluice-sysfs-XXXXXX", command[1024];

    assert_non_null(mkdtemp(sys));
    snprintf(command, sizeof command, made_up_sysfs, sys);
    assert_int_equal(system(command), 0);
    for (size_t i = 0; i < 2 * (sizeof cases / sizeof *cases); i++) {
        const char *text = cases[i / 2].text;
        struct doctor_mount m = cases[i / 2].mount;

        m.directory = "/data";
        m.device = makedev(9, cases[i / 2].minor);
        strcpy(config.encryption.keys_file, i % 2 ? "keys" : "");
        doctor_judge_encryption(&d, sys, &m);
        only(i % 2 && strstr(text, "not") != NULL ? DOCTOR_NOTE : DOCTOR_GOOD, text);
    }
    snprintf(command, sizeof command, "rm -r %s", sys);
    assert_int_equal(system(command), 0);
}

static void a_wrong_configuration_is_the_first_finding(void **state)
{
    d.config_error = "f.yaml:2:3: unknown key";
    doctor_examine(&d);
    assert_string_equal(d.at[0].what, d.config_error);
    assert_int_equal(d.at[0].level, DOCTOR_DANGER);
    for (unsigned i = 0; i < d.n; i++)
        assert_string_not_equal(d.at[i].subject, "disk");
}

static void there_is_no_room_for_endless_findings(void **state)
{
    for (unsigned i = 0; i < 2 * DOCTOR_FINDINGS_MAX; i++)
        doctor_say(&d, DOCTOR_NOTE, "test", "%u", i);
    assert_int_equal(d.n, DOCTOR_FINDINGS_MAX);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)

static void run_in(const char *root, const char *command)
{
    char line[1024];

    snprintf(line, sizeof line, "cd %s && U=etc/systemd/system/sluiced.service && %s", root,
             command);
    assert_int_equal(system(line), 0);
}

static void a_directory_that_the_service_may_not_write_is_found(void **state)
{
    char root[] = "/tmp/sluice-units-XXXXXX";

    d.units_root = mkdtemp(root);
    assert_non_null(d.units_root);
    run_in(root, "chmod 755 . && mkdir -p $U.d && mkdir -m 555 data && printf '%s\\n' User=nobody "
                 "'ExecStart=/sluiced --config /a.yaml' ProtectSystem=strict ProtectHome=yes "
                 "RuntimeDirectory=sluice-test "
                 "StateDirectory=sluice-test ReadWritePaths=$PWD/dat >$U");
    snprintf(config.data.dir, sizeof config.data.dir, "%s/data", root);
    strcpy(config.file, "/b.yaml");
    assert_true(doctor_service_may_write(&d, "disk", config.data.dir));
    strcpy(config.file, "/a.yaml");
    assert_true(doctor_service_may_write(&d, "disk", "/var/lib/sluice-test/files"));
    strcpy(config.admin.socket, "/run/sluice-test/admin.sock");
    doctor_disk(&d);
    only(DOCTOR_DANGER, "its unit does not allow");
    strcpy(config.admin.socket, "/run/sluice-other/admin.sock");
    doctor_disk(&d);
    assert_int_equal(d.n, 2);
    one_is(DOCTOR_DANGER, "may not write /run/sluice-other:");
    d.n = 0;
    strcpy(config.rules.files_dir, "/home/files");
    doctor_rules(&d);
    only(DOCTOR_DANGER, "hides home");
    snprintf(config.table.url, sizeof config.table.url, "file://%s/data", root);
    doctor_archive(&d);
    one_is(DOCTOR_DANGER, "its unit does not allow");
    d.n = 0;
    run_in(root, "echo ReadWritePaths=-$PWD/data/ >$U.d/more.conf");
    if (doctor_service_may_write(&d, "disk", config.data.dir)) /* it cannot become that user */
        only(DOCTOR_NOTE, "not tried");
    else
        only(DOCTOR_DANGER, "as the user nobody");
    run_in(root, "chmod 777 data");
    assert_true(doctor_service_may_write(&d, "disk", config.data.dir));
    run_in(root, "rm -r data etc");
    assert_int_equal(rmdir(root), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_directory_that_the_service_may_not_write_is_found),
        TEST(old_kernels_are_found),
        TEST(limits_of_the_host_are_found),
        TEST(a_clock_that_nobody_sets_is_found),
        TEST(file_systems_are_judged),
        TEST(a_directory_that_is_not_there_yet_is_examined),
        TEST(the_encryption_of_the_disk_is_found),
        TEST(taken_ports_are_found),
        TEST(missing_interfaces_are_found),
        TEST(certificates_that_end_are_found),
        TEST(missing_directories_of_rules_are_found),
        TEST(a_wrong_configuration_is_the_first_finding),
        TEST(there_is_no_room_for_endless_findings),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
