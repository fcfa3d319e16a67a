/*
 * test_client_address.c - libsluice: names that stand for several servers, by a resolver of the
 * test's own.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <poll.h>
#include <semaphore.h>

#include "client/lookup.h"
#include "tests/lib/client_rig.h"

static unsigned asked;    /* how often the name was looked up */
static unsigned moved_at; /* from this look-up on it is 127.0.0.2, before 127.0.0.1; 0: both */
static bool turns;        /* the order is another one each time, as of many DNS servers */
static sem_t hangs, go_on;
static struct server second;

static struct addrinfo *numeric(const char *host, const char *port)
{
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST }, *list;

    assert_int_equal(getaddrinfo(host, port, &hints, &list), 0);
    assert_null(list->ai_next);
    return list;
}

static int resolve(const char *host, const char *port, const struct addrinfo *hints,
                   struct addrinfo **ret)
{
    static const char *const hosts[] = { "127.0.0.1", "127.0.0.2" };
    unsigned first = turns ? asked % 2 : 0;

    assert_string_equal(host, "cluster.test");
    asked++;
    if (moved_at) {
        *ret = numeric(hosts[asked >= moved_at], port);
        return 0;
    }
    *ret = numeric(hosts[first], port);
    (*ret)->ai_next = numeric(hosts[1 - first], port);
    return 0;
}

static int hang(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret)
{
    sem_post(&hangs);
    sem_wait(&go_on);
    *ret = numeric("127.0.0.1", port);
    sem_post(&hangs);
    return 0;
}

static int setup(void **state)
{
    asked = moved_at = 0;
    turns = false;
    lookup_resolver = resolve;
    client_rig_setup(state);
    server_listen_beside(&second, &server, 2);
    return 0;
}

static int teardown(void **state)
{
    server_end(&second);
    lookup_resolver = getaddrinfo;
    return client_rig_teardown(state);
}

static struct sluice_client *open_by_name(void)
{
    struct sluice_options o = options_make();
    char address[64];

    snprintf(address, sizeof(address), "cluster.test%s", strchr(server.address, ':'));
    o.addresses = address;
    struct sluice_client *c = client_open(&o);

    assert_int_equal(batch_send(c, 1, 2, -1, NULL), 0);
    return c;
}

static void refuse_at(struct server *s, sluice_v1_ErrorCode code)
{
    server_accept(s);
    server_hello(s);
    server_error(s, code);
}

static void accepted_at(struct server *s, struct sluice_client *c)
{
    struct frame f;

    server_welcome(s);
    server_receipt(s, server_read_batch(s, &f), 2);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].status, 0);
    client_give_up(c);
}

static void a_server_that_refuses_us_is_left_for_the_next_of_its_name(void **state)
{
    struct sluice_client *c = open_by_name();

    refuse_at(&server, sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED);
    accepted_at(&second, c);
}

static void so_is_one_of_another_protocol(void **state)
{
    struct sluice_client *c = open_by_name();

    refuse_at(&server, sluice_v1_ErrorCode_ERROR_TLS_REQUIRED);
    accepted_at(&second, c);
}

/* Turning the list each time, too, would come to the same server for ever. */
static void each_has_its_turn_in_whatever_order_they_are_given(void **state)
{
    turns = true;
    struct sluice_client *c = open_by_name();

    refuse_at(&server, sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED);
    accepted_at(&second, c);
}

static void when_all_of_a_name_refuse_us_the_client_ends(void **state)
{
    struct sluice_client *c = open_by_name();

    refuse_at(&server, sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED);
    refuse_at(&second, sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].status, -EACCES);
    client_give_up(c);
}

/* Nobody listens at the first one. */
static void one_that_refuses_is_enough_when_no_other_answers(void **state)
{
    struct sluice_client *c;

    close(server.listen_fd);
    server.listen_fd = -1;
    c = open_by_name();
    refuse_at(&second, sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED);
    refuse_at(&second, sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].status, -EACCES);
    client_give_up(c);
}

static void a_name_is_looked_up_again_for_each_connection(void **state)
{
    moved_at = 2;
    struct sluice_client *c = open_by_name();
    struct frame f;

    server_welcome(&server);
    server_read_batch(&server, &f);
    server_drop(&server);
    accepted_at(&second, c);
}

static void a_resolver_that_hangs_does_not_keep_a_client_from_closing(void **state)
{
    sem_init(&hangs, 0, 0);
    sem_init(&go_on, 0, 0);
    lookup_resolver = hang;
    struct sluice_client *c = open_by_name();

    sem_wait(&hangs);
    client_give_up(c);
    assert_int_equal(reports.result[1].status, -ECANCELED);
    sem_post(&go_on);
    sem_wait(&hangs);
}

/* Fills the server's queue, so that later connects get no answer. Returns the socket in it. */
static int make_silent(const struct server *s)
{
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in at;
    socklen_t bytes = sizeof(at);

    assert_int_equal(listen(s->listen_fd, 0), 0);
    assert_int_equal(getsockname(s->listen_fd, (struct sockaddr *)&at, &bytes), 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&at, bytes), 0);
    assert_int_equal(poll(&(struct pollfd){ s->listen_fd, POLLIN, 0 }, 1, -1), 1);
    return fd;
}

static void a_dead_address_is_left_early_and_keeps_its_full_turn(void **state)
{
    const int queued = make_silent(&server);
    struct sluice_options o = options_make();
    struct sluice_client *c;
    char list[80];

    snprintf(list, sizeof(list), "%s,127.0.0.2%s", server.address, strchr(server.address, ':'));
    o.addresses = list;
    o.connect_timeout_ms = UINT32_MAX;
    c = client_open(&o);
    assert_int_equal(batch_send(c, 1, 2, -1, NULL), 0);
    refuse_at(&second, sluice_v1_ErrorCode_ERROR_STOPPING);
    server_accept(&second);
    assert_true(sluice_has_untried(c));
    client_give_up(c);
    close(queued);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_server_that_refuses_us_is_left_for_the_next_of_its_name),
        TEST(so_is_one_of_another_protocol),
        TEST(each_has_its_turn_in_whatever_order_they_are_given),
        TEST(when_all_of_a_name_refuse_us_the_client_ends),
        TEST(one_that_refuses_is_enough_when_no_other_answers),
        TEST(a_name_is_looked_up_again_for_each_connection),
        TEST(a_dead_address_is_left_early_and_keeps_its_full_turn),
        TEST(a_resolver_that_hangs_does_not_keep_a_client_from_closing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
