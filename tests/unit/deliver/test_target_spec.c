/*
 * test_target_spec.c - the definitions of targets: their defaults, their faults, and the hosts that
 * a node allows. Nothing is sent.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "deliver/target/target.h"

static struct yaml_doc doc;
static struct target_spec spec;
static struct text_fault fault;

static int forget(void **state)
{
    target_spec_fini(&spec);
    yaml_fini(&doc);
    memset(&doc, 0, sizeof doc);
    return 0;
}

static int read_spec(const char *text)
{
    char error[YAML_ERROR_BYTES];

    forget(NULL);
    if (yaml_parse_lines(&doc, "rule", text, strlen(text), error) < 0)
        fail_msg("%s: %s", text, error);
    return target_spec_read(&spec, doc.node, &fault);
}

static void each_kind_has_its_defaults(void **state)
{
    static const struct {
        const char *yaml, *text;
        uint32_t batch, wait_ms;
        bool digest, serial;
    } rows[TARGET_KINDS] = {
        { "{webhook: 'https://a.example/h?key=k', retry: {attempts: 3}, breaker: {}}",
          "webhook https://a.example/h", 1, 0, false, false },
        { "{mail: 'smtp://a.example', from: a@b.example, to: [c@d.example, e@f.example]}",
          "mail smtp://a.example c@d.example and others", 20, 30000, true, true },
        { "file: a.jsonl", "file a.jsonl", 1000, 0, false, true },
        { "tcp: 'a:1,[::1]:2'", "tcp a:1,[::1]:2", 1000, 0, false, false },
        { "udp: a:1", "udp a:1", 100, 0, false, false },
        { "{nats: 'tls://a', subject: 'a.{{symbol}}'}", "nats tls://a", 1000, 0, false, false },
        { "{kafka: 'a:1', topic: t}", "kafka a:1 t", 1000, 0, false, false },
        { "{log: checked, batch: 5, wait: 2s}", "log checked", 5, 2000, false, false },
    };

    for (unsigned i = 0; i < TARGET_KINDS; i++) {
        assert_int_equal(read_spec(rows[i].yaml), 0);
        assert_int_equal(spec.kind, i);
        assert_string_equal(spec.text, rows[i].text);
        assert_int_equal(spec.batch, rows[i].batch);
        assert_int_equal(spec.wait_ms, rows[i].wait_ms);
        assert_int_equal(spec.digest, rows[i].digest);
        assert_int_equal(spec.serial, rows[i].serial);
    }
    assert_string_equal(spec.log_type, "checked");
}

#define HOOK "webhook: https://a.example\n"
#define MAIL "mail: smtps://a.example\nfrom: a@b.example\n"
#define NATS "nats: nats://a\n"

/* The fault is always in the last line. */
static const char *const faults[][2] = {
    { "hook: x", "one of the keys" },
    { "[webhook]", "one of the keys" },
    { HOOK "file: a", "one kind" },
    { HOOK "topic: a", "has no key \"topic\"" },
    { HOOK "batch: 1001", "from 1 to 1000" },
    { "webhook: file:///a", "https:// or http://" },
    { "webhook: https://me:hunter2@a.example", "no user or password" },
    { "nats: nats://hunter2@a.example", "no user or password" },
    { "webhook: https://a.example\\.b.example", "needs a host" },
    { "webhook: https://0x7f.1", "needs a host" },
    { "webhook: https://2130706433", "needs a host" },
    { "webhook: https://127.0.0.01", "needs a host" },
    { "webhook: https://a.example:0", "needs a host" },
    { "webhook: https://{{symbol}}.example", "needs a host" },
    { "webhook: https://a.example/{{symbol}}", "takes no fields" },
    { HOOK "secret_path: p", "a / behind its host" },
    { HOOK "secret: ../key", "rules.secrets_dir" },
    { HOOK "cert: c", "need each other" },
    { "webhook: http://a.example\nca: c", "with TLS" },
    { HOOK "headers: {Authorization: x}", "use token" },
    { HOOK "headers: {content-length: x}", "sets this header" },
    { HOOK "headers: {'A: b': x}", "a header's name" },
    { HOOK "headers: {A: \"x\\nB: y\"}", "no line break" },
    { HOOK "batch: 2\nheaders: {A: '{{symbol}}'}", "batch: 1" },
    { HOOK "body: '{{symbl}}'", "no field {{symbl}}; did you mean {{symbol}}?" },
    { HOOK "body: '{{symbol'", "has no }}" },
    { HOOK "body: {a: b}", "put it in quotes" },
    { HOOK "body: 'hello {{symbol}}'", "no JSON" },
    { HOOK "body: '[1{{price}}]'", "no JSON" },
    { HOOK "body: '\"\\u00{{symbol}}\"'", "no JSON" },
    { HOOK "body: '\"\\\\\\{{symbol}}\"'", "no JSON" },
    { HOOK "body: '{\"{{symbol}}\" : 1}'", "name of a JSON member" },
    { HOOK "body: x\ncontent_type: text/html", "must be one of" },
    { HOOK "format: protobuf\nbody: '1'", "either" },
    { MAIL "to: '{{symbol}}@a.example'", "a mail address" },
    { MAIL "to: ['a@b.example>, <c@d.example']", "a mail address" },
    { MAIL "to: a@b.example\ntls: false", "always has TLS" },
    { "mail: smtps://a.example", "needs from and to" },
    { "file: ../a", "rules.files_dir" },
    { "file: a/b", "rules.files_dir" },
    { "file: a.1", "rotated files" },
    { "file: a\nformat: protobuf", "end with .pb" },
    { "file: a\nrotate_size: 10", "like 64MiB" },
    { "tcp: a.example", "example.org:PORT" },
    { "tcp: 'a:1,'", "example.org:PORT" },
    { "tcp: a:1\nca: c", "ca, cert and key" },
    { "udp: a:1,b:2", "example.org:PORT" },
    { "nats: tls://a,nats://b", "the same scheme" },
    { "{nats: 'tls://a', subject: s, token: t, creds: c}", "one of token, user, creds and nkey" },
    { "{mail: 'smtp://a', from: a@b, to: a@b, ehlo: 'a b'}", "ehlo must be a host name" },
    { NATS "subject: '{{symbol}}.a'", "first token" },
    { NATS "subject: $JS.API.a", "the server's own" },
    { NATS "subject: a.*", "wildcards" },
    { NATS "subject: a..b", "empty token" },
    { "kafka: a:1\ntopic: '{{symbol}}'", "needs a topic" },
    { "log: trade", "of your own" },
    { "log: a\nattributes: {parent: x}", "sets this attribute" },
};

static void a_fault_is_refused_with_its_place(void **state)
{
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        uint32_t line = 1;

        for (const char *c = faults[i][0]; *c != '\0'; c++)
            line += *c == '\n';
        fault = (struct text_fault){ 0 };
        if (read_spec(faults[i][0]) != -EINVAL || strstr(fault.sentence, faults[i][1]) == NULL ||
            fault.line != line || strstr(fault.sentence, "hunter2") != NULL)
            fail_msg("%s: line %u: %s", faults[i][0], fault.line, fault.sentence);
    }
}

static void a_node_allows_only_its_hosts_and_wants_tls_for_others(void **state)
{
    static struct config_rules config = {
        .hosts = { 6,
                   { "A.example", "*.b.example:443", "::1", "[2001:db8::1]:7", "127.0.0.1:80",
                     "*.0.0.1" } },
    };
    static const char *const rows[][2] = {
        { "webhook: https://a.EXAMPLE:9", NULL },
        { "webhook: https://x.a.example", "rules.hosts" },
        { "webhook: https://a.example.c.example", "rules.hosts" },
        { "webhook: https://x.y.b.example", NULL },
        { "webhook: https://b.example", "rules.hosts" },
        { "webhook: https://xb.example", "rules.hosts" },
        { "webhook: https://x.b.example:444", "rules.hosts" },
        { "webhook: https://c.example/@a.example", "rules.hosts" },
        { "webhook: http://[0:0::1]:5", NULL },
        { "webhook: https://[2001:DB8::1]:7", NULL },
        { "webhook: http://127.0.0.1", NULL },
        { "webhook: http://127.0.0.1:81", "rules.hosts" },
        { "webhook: http://localhost", "rules.hosts" },
        { "tcp: '[::1]:1,c.example:1'", "rules.hosts" },
        { "{kafka: 'a.example:1', topic: t}", NULL },
        { "{webhook: 'https://a.example', token: t}", "rules.secrets_dir" },
        { "file: a", "rules.files_dir" },
        { "webhook: http://a.example", "rules.insecure" },
        { "tcp: a.example:1", "rules.insecure" },
        { "udp: a.example:1", "rules.insecure" },
        { "{nats: 'nats://a.example', subject: s}", "rules.insecure" },
        { "{kafka: 'a.example:1', topic: t, tls: false}", "rules.insecure" },
        { "{mail: 'smtp://a.example', from: a@b, to: c@d, tls: false}", "rules.insecure" },
    };

    for (size_t i = 0; i < 2 * sizeof rows / sizeof *rows; i++) {
        const char *wanted = rows[i / 2][1];
        char error[TARGET_ERROR_BYTES] = "";

        config.insecure = i % 2;
        if (config.insecure && wanted != NULL && strcmp(wanted, "rules.insecure") == 0)
            wanted = NULL;
        assert_int_equal(read_spec(rows[i / 2][0]), 0);
        if (target_spec_check(&spec, &config, error) != (wanted != NULL ? -EACCES : 0) ||
            (wanted != NULL && strstr(error, wanted) == NULL))
            fail_msg("%s: %s", rows[i / 2][0], error);
    }
}

static void the_id_of_a_step_counts_the_rules_in_a_row(void **state)
{
    static const char *const rows[][2] = {
        { "\x12\x04"
          "feed\x1a\x22"
          "00000000000000000000000000000000.4",
          "000000000000000a000000000000000b.1" },
        { "\x12\x0dsluice.rule.a\x1a\x22"
          "00000000000000000000000000000000.4",
          "000000000000000a000000000000000b.5" },
        { "\x12\x0dsluice.rule.a\x1a\x01x", "000000000000000a000000000000000b.1" },
    };
    char id[TARGET_LOG_ID_BYTES];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct delivery_event e = { .data = (const uint8_t *)rows[i][0],
                                          .bytes = (uint32_t)strlen(rows[i][0]),
                                          .key = { .hi = 10, .lo = 11 } };

        assert_int_equal(target_log_id(&e, id), strlen(rows[i][1]));
        assert_string_equal(id, rows[i][1]);
    }
}

/* This program uses what `sluice` uses of the targets. */
static void definitions_need_no_library_that_delivers(void **state)
{
    FILE *maps = fopen("/proc/self/maps", "r");
    char line[1024];

    assert_non_null(maps);
    while (fgets(line, sizeof line, maps) != NULL)
        if (strstr(line, "libcurl") || strstr(line, "libnats") || strstr(line, "librdkafka"))
            fail_msg("%s", line);
    fclose(maps);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_kind_has_its_defaults),
        cmocka_unit_test(a_fault_is_refused_with_its_place),
        cmocka_unit_test(a_node_allows_only_its_hosts_and_wants_tls_for_others),
        cmocka_unit_test(the_id_of_a_step_counts_the_rules_in_a_row),
        cmocka_unit_test(definitions_need_no_library_that_delivers),
    };

    return cmocka_run_group_tests(tests, NULL, forget);
}
