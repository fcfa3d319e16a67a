/*
 * replay_run.c - the loop of `sluice replay`: waits until an event is due, sends it, and saves the
 * position from time to time.
 *
 * Only events that are durable at the target count for the saved position. After a crash, a file is
 * cut back to that position, so it has each event once. Another Sluice recognises events that it
 * gets again.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/protobuf/wire_copy.h"
#include "base/thread/step_back.h"
#include "base/utf8.h"
#include "cli/replay/origin.h"
#include "cli/replay/replay_state.h"
#include "cli/replay/target.h"
#include "cli/send/send.h"
#include "proto/event.pb.h"

#define LOOK_NS      (100 * NS_PER_MS) /* between two looks for a command of another process */
#define SAVE_NS      NS_PER_S
#define HELD_NS_MAX  NS_PER_MS /* the most that a due event waits for others */
#define LOOK_EVERY   1024u     /* events, without a clock */
#define ID_BYTES_MAX pb_membersize(sluice_v1_Event_id_t, bytes)

struct run_state {
    const struct replay_options *o;
    struct pace pace;
    struct replay_state *state; /* NULL: it has no name */
    struct target *target;
    struct replay_place place, settled;
    uint64_t before; /* events that earlier runs have sent */
    uint64_t start_ns, look_ns, save_ns, told_ns, held_ns;
    bool progress, cancelled;
    int rc; /* error of the target or the state that ended it */
};

const char *replay_place_id(char ret[REPLAY_ID_BYTES], const struct replay_place *place)
{
    ret[0] = '\0';
    if (place->index != 0)
        snprintf(ret, REPLAY_ID_BYTES, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, place->epoch,
                 place->index, place->slot);
    return ret;
}

struct replay_event_text replay_event_text(const struct event_out *event)
{
    const struct replay_place place = { .epoch = event->epoch,
                                        .index = event->index,
                                        .slot = event->slot };
    const struct wire id =
        wire_find(wire_init(event->event, event->event_bytes), sluice_v1_Event_id_tag);
    struct replay_event_text name;
    char at[REPLAY_ID_BYTES];

    snprintf(name.text, sizeof name.text, "%s (id %.*s)", replay_place_id(at, &place),
             (int)wire_left(&id), (const char *)id.at);
    utf8_make_plain(name.text);
    return name;
}

/* --- between two events ----------------------------------------------------------------------- */

static void tell(struct run_state *r, uint64_t now_ns)
{
    double s = (double)(now_ns - r->start_ns) / (double)NS_PER_S;
    char time[CLI_TIME_BYTES];

    r->told_ns = now_ns;
    if (r->progress)
        fprintf(stderr, "\r%" PRIu64 " events, up to %s, %.0f/s \033[K", r->place.events,
                cli_time(time, r->place.time_ns), (double)(r->place.events - r->before) / s);
}

/* Waits until all events that were sent are durable at the target, and saves the place. */
static int settle(struct run_state *r, const char *word)
{
    int rc = r->target->kind->settle(r->target, &r->place);

    if (rc == CLI_OK && r->state != NULL)
        rc = replay_state_save(r->state, r->o, &r->place, word);
    if (rc == CLI_OK)
        r->settled = r->place;
    r->save_ns = clock_monotonic_ns() + SAVE_NS;
    return rc;
}

/* Carries out a command that another process has left. Returns 0, or 1 if the replay ends. */
static int obey(struct run_state *r)
{
    bool paused = false;
    char word[16];

    do {
        replay_state_asked(r->state, word);
        r->cancelled = strcmp(word, "cancel") == 0;
        if (strcmp(word, "pause") == 0 || strcmp(word, "resume") == 0) {
            paused = word[0] == 'p';
            r->rc = settle(r, paused ? "paused" : "running");
        }
        if (paused && !r->cancelled)
            send_wait(-1, 0, clock_monotonic_ns() + LOOK_NS);
    } while (paused && !r->cancelled && r->rc == CLI_OK && !send_is_interrupted());
    return r->cancelled || r->rc != CLI_OK || send_is_interrupted();
}

/* Returns 0, or 1 if the replay ends. */
static int look(struct run_state *r, uint64_t now_ns)
{
    if (send_is_interrupted())
        return 1;
    if (now_ns < r->look_ns)
        return 0;
    r->look_ns = now_ns + LOOK_NS;
    if (now_ns - r->told_ns >= NS_PER_S)
        tell(r, now_ns);
    if (r->state == NULL)
        return 0;
    if (now_ns >= r->save_ns)
        r->rc = settle(r, "running");
    return r->rc != CLI_OK || obey(r);
}

/* Sends the events that are due before it waits for the next one. */
static int wait_for(struct run_state *r, uint64_t event_ns)
{
    uint64_t now_ns = clock_monotonic_ns(), due_ns = pace_due(&r->pace, event_ns, now_ns);

    if (now_ns < due_ns && r->held_ns != 0 &&
        (due_ns - now_ns > HELD_NS_MAX || now_ns - r->held_ns > HELD_NS_MAX)) {
        r->rc = r->target->kind->flush(r->target);
        r->held_ns = 0;
    }
    while (r->rc == CLI_OK && look(r, now_ns) == 0) {
        if (now_ns >= due_ns)
            return 0;
        send_wait(-1, 0, due_ns < now_ns + LOOK_NS ? due_ns : now_ns + LOOK_NS);
        now_ns = clock_monotonic_ns();
        if (now_ns < due_ns) /* a target for datagrams follows its name during a long pause */
            r->rc = r->target->kind->flush(r->target);
    }
    return 1;
}

/* Appends `~RUN` to the event's id. The event's place replaces an id without room for that. */
static int put_with_new_id(struct run_state *r, const struct event_out *event)
{
    static uint8_t bytes[UINT16_MAX + 2 + ID_BYTES_MAX];
    const uint32_t first = 1u << sluice_v1_Event_type_tag | 1u << sluice_v1_Event_source_tag;
    const struct wire whole = wire_init(event->event, event->event_bytes);
    const struct wire old = wire_find(whole, sluice_v1_Event_id_tag);
    struct event_out renamed = *event;
    char id[ID_BYTES_MAX + 1], *end = id;
    uint8_t *to;

    if (wire_left(&old) > 0 && wire_left(&old) + 1 + REPLAY_RUN_CHARS <= ID_BYTES_MAX)
        end = mempcpy(end, old.at, wire_left(&old));
    else
        end += snprintf(id, sizeof id, "%" PRIu64 "-%" PRIu32, event->index, event->slot);
    end += snprintf(end, REPLAY_RUN_CHARS + 2, "~%.*s", (int)REPLAY_RUN_CHARS, r->o->run);
    to = wire_copy_fields(bytes, whole, first);
    to = wire_copy_bytes(to, sluice_v1_Event_id_tag, id, (size_t)(end - id));
    to = wire_copy_fields(to, whole, ~(first | 1u << sluice_v1_Event_id_tag));
    if (to - bytes > UINT16_MAX)
        return cli_error(CLI_REFUSED, "an event is too long for a new id");
    renamed.event = bytes;
    renamed.event_bytes = (uint32_t)(to - bytes);
    return r->target->kind->put(r->target, &renamed);
}

static int on_event(void *arg, const struct event_out *event)
{
    struct run_state *r = arg;
    struct replay_place *p = &r->place;

    if (r->pace.speed > 0 ? wait_for(r, event->time_ns)
                          : p->events % LOOK_EVERY == 0 && look(r, clock_monotonic_ns()))
        return 1;
    r->rc = r->o->run != NULL ? put_with_new_id(r, event) : r->target->kind->put(r->target, event);
    if (r->rc != CLI_OK)
        return 1;
    if (r->held_ns == 0 && r->pace.speed > 0)
        r->held_ns = clock_monotonic_ns();
    p->events++;
    p->time_ns = event->time_ns;
    p->epoch = event->epoch;
    p->index = event->index;
    p->slot = event->slot;
    return 0;
}

/* --- from the beginning to the end ------------------------------------------------------------ */

/* Warns of a saved place that a failover has put in doubt since, and notes the log's epoch. */
static int check_place(struct run_state *r, struct query_options *q)
{
    const struct ingestion_id at = { r->place.epoch, r->place.index, r->place.slot };
    struct query_doubt doubt;
    const int rc = query_doubt_ask(q, &at, &doubt);

    if (rc != CLI_OK)
        return rc;
    if (doubt.warning[0] != '\0' && doubt.log_epoch != r->place.log_epoch) {
        fprintf(stderr, "sluice: warning: %s\n", doubt.warning);
        r->settled.was_in_doubt = r->place.was_in_doubt = true;
    }
    q->handles_doubt = doubt.warning[0] != '\0';
    r->settled.log_epoch = r->place.log_epoch = doubt.log_epoch;
    return CLI_OK;
}

/* Reads and sends the events behind the place. */
static int read_events(struct run_state *r, struct replay_options *o)
{
    struct query_options *q = &o->query;
    const sluice_v1_QueryRequest whole = q->request;
    int rc = CLI_OK;

    if (whole.limit > 0 && r->place.events >= whole.limit)
        return CLI_OK;
    q->request.limit -= whole.limit > 0 ? r->place.events : 0;
    if (r->place.index != 0) {
        q->request.after_epoch = r->place.epoch;
        q->request.after_index = r->place.index;
        q->request.after_slot = r->place.slot;
    }
    q->event = on_event;
    q->arg = r;
    rc = q->dir != NULL ? query_local(q) : query_node(q);
    q->request = whole;
    return rc;
}

static void say_how_to_go_on(const struct run_state *r)
{
    char id[REPLAY_ID_BYTES];

    replay_place_id(id, &r->settled);
    if (r->o->quiet)
        return;
    if (r->state != NULL)
        fprintf(stderr,
                "sluice: stopped after %" PRIu64 " events; to go on: sluice replay resume %s\n",
                r->settled.events, r->state->name);
    else if (id[0] != '\0')
        fprintf(stderr, "sluice: stopped after %" PRIu64 " events; to go on, add --after %s\n",
                r->settled.events, id);
}

static void sum_up(const struct run_state *r)
{
    double s = (double)(clock_monotonic_ns() - r->start_ns) / (double)NS_PER_S;
    uint64_t events = r->place.events - r->before;

    if (!r->o->quiet)
        fprintf(stderr, "replayed %" PRIu64 " events in %.3f s: %.0f/s\n", events, s,
                (double)events / s);
}

/* rc: the result of reading. Returns the exit code. */
static int finish(struct run_state *r, int rc)
{
    bool ended = rc == CLI_OK && r->rc == CLI_OK && !r->cancelled && !send_is_interrupted();

    if (r->progress && r->told_ns != 0)
        fputs("\r\033[K", stderr);
    if (r->rc == CLI_OK) /* the target has no error */
        r->rc = settle(r, ended ? "done" : "stopped");
    if (r->rc != CLI_OK && r->state != NULL)
        (void)replay_state_save(r->state, r->o, &r->settled, "stopped");
    rc = r->rc != CLI_OK ? r->rc : rc;
    if (r->cancelled) {
        fprintf(stderr, "sluice: cancelled after %" PRIu64 " events\n", r->place.events);
        return replay_state_remove(r->state) == CLI_OK ? CLI_NEGATIVE : CLI_REFUSED;
    }
    if (!ended || rc != CLI_OK) {
        say_how_to_go_on(r);
        return rc;
    }
    sum_up(r);
    rc = r->target->kind->end(r->target);
    if (r->place.was_in_doubt)
        return cli_error(CLI_NEGATIVE,
                         "this replay went on from a position that a failover had put "
                         "in doubt, so its target may differ from the log there");
    return rc;
}

int replay_run(struct replay_options *o, struct replay_place *place, struct replay_state *state)
{
    struct run_state r = { .o = o,
                           .pace = o->pace,
                           .state = state,
                           .place = *place,
                           .settled = *place,
                           .before = place->events,
                           .start_ns = clock_monotonic_ns(),
                           .progress = !o->quiet && isatty(STDERR_FILENO) };
    int rc = CLI_OK, stopped;

    if (send_stop_begin() < 0)
        return cli_error(CLI_REFUSED, "signals cannot be handled");
    if (o->query.dir != NULL) /* a node that runs there has priority */
        step_back();
    else
        rc = origin_fix_end(&o->query, state != NULL);
    if (rc == CLI_OK && state != NULL)
        rc = check_place(&r, &o->query);
    if (rc == CLI_OK)
        rc = replay_target_open(&r.target, o, &r.place);
    if (rc == CLI_OK) {
        r.told_ns = r.start_ns = clock_monotonic_ns();
        r.rc = settle(&r, "running"); /* before any event is sent */
        rc = finish(&r, r.rc == CLI_OK ? read_events(&r, o) : r.rc);
    }
    if (r.target != NULL)
        r.target->kind->close(r.target);
    stopped = send_stop_end();
    return stopped != 0 ? SEND_INTERRUPTED + stopped : rc;
}
