/*
 * collect.c - `sluice collect`: reads the feeds from options or a file, and runs them.
 */
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/text_fault.h"
#include "cli/collect/collect_metrics.h"
#include "cli/collect/collect_reload.h"
#include "cli/common/cli.h"
#include "cli/common/reach.h"
#include "cli/common/text_file.h"
#include "config/quantity.h"

#define FEEDS_MAX       64u
#define SPOOL_BYTES_MIN (64u << 10)
#define EXIT_QUIET      5 /* of --probe */
#define NO_FILE         "options"

/* The last row takes all other names. */
static const struct reader_row {
    const char *from, *words; /* the key of the command's further words */
    const struct feed_reader *reader;
} readers[] = {
    { "itch", "symbols", &multicast_reader }, { "iex", "symbols", &multicast_reader },
    { "kafka", "topics", &kafka_reader },     { "nats", "topics", &nats_reader },
    { NULL, "symbols", &exchange_reader },
};

struct collect {
    const char *file, *address, *token_file, *state, *metrics, *collector;
    int durability;
    bool check, probe, history, insecure_token;
    struct cli_options common;
    struct command_words typed; /* the options before the file has added its own */
    struct yaml_doc doc;
    struct yaml_node keys; /* those of the command line */
    struct feed feed[FEEDS_MAX];
    size_t feeds;
    int hangup_fd;
    char error[YAML_ERROR_BYTES];
};

#define REFUSE(c, n, ...) yaml_refuse((c)->error, (c)->file, (n)->line, (n)->column, __VA_ARGS__)

/* The node lives as long as the process. Without a name, it is an element of a list. */
static struct yaml_node *node_put(struct yaml_node *parent, const char *name, const char *text,
                                  size_t bytes)
{
    struct yaml_node *n = cli_alloc(sizeof *n + bytes + strlen(name ?: "") + 2);
    char *key = (char *)(n + 1) + bytes + 1;

    for (size_t i = 0; name != NULL && name[i] != '\0'; i++)
        key[i] = name[i] == '-' ? '_' : name[i];
    for (struct yaml_node *known = parent->first; name && known != NULL; known = known->next) {
        if (strcmp(known->name, key) == 0) {
            free(n);
            return known;
        }
    }
    n->plain = true;
    n->name = name != NULL ? key : NULL;
    n->text = memcpy(n + 1, text, bytes);
    *(parent->last != NULL ? &parent->last->next : &parent->first) = n;
    return parent->last = n;
}

static int key_take(void *keys, const char *name, const char *value)
{
    node_put(keys, name, "", 0)->text = value ?: "true";
    return 0;
}

static int list_take(void *keys, const char *name, const char *value)
{
    struct yaml_node *list = node_put(keys, name, "", 0);

    list->type = YAML_SEQUENCE;
    for (size_t n; *value != '\0'; value += n + (value[n] == ',')) {
        n = strcspn(value, ",");
        node_put(list, NULL, value, n);
    }
    return 0;
}

#define FLAG_STRUCT struct collect
#define KEY         FLAG_CALL(keys, key_take)
#define LIST        FLAG_CALL(keys, list_take) /* has commas, or is repeated */

static const struct flag reader_flags[] = {
    { .help = "Options of a feed:" },
    { "source", "NAME", KEY, "the source of its events (default: FROM)" },
    { "name", "NAME", KEY, "names its spool and its status row (default: the source)" },
    { "silence", "TIME", KEY,
      "report a problem after this long without events (default 60s; 0: never)" },
    { "spool-size", "SIZE", KEY, "the maximum size of the spool (default 1GiB)" },
    { "url", "URL", KEY, "the address of the exchange or the server" },
    { "server-ca", "FILE", KEY, "the CAs of the server's certificate (default: the system's)" },
    { "insecure", NULL, KEY, "allow connections without TLS beyond loopback" },
    { .help = "Options of an exchange:" },
    { "channels", "LIST", LIST, "default trades,quotes,books; derivatives have more" },
    { "channel-url", "NAME=URL", LIST, "another address for one channel" },
    { "depth", "N", KEY, "levels on each side of a book, if the exchange has a choice" },
    { "rest-url", "URL", KEY, "the exchange's REST API; with --url, there is none by default" },
    { "proxy", "URL", KEY, "an HTTP or SOCKS proxy (default: the environment's)" },
    { .help = "For itch and iex:" },
    { "group", "IP:PORT", LIST, "the multicast group of each line" },
    { "interface", "NAME", LIST, "the network interface: one for all lines, or one for each" },
    { "sender", "IP", LIST, "take only the datagrams of these senders" },
    { "request-server", "IP:PORT", KEY, "the server that retransmits missing ITCH messages" },
    { "wait-ms", "N", KEY, "wait for missing messages (default 500; with --request-server 3000)" },
    { "date", "YYYY-MM-DD", KEY, "the date of ITCH's timestamps (default: from the clock)" },
    { "calendar", "NAME", KEY,
      "the market's sessions (default us_equities); with none,\nsilence between sessions counts as "
      "a gap" },
    { .help = "Options of kafka and nats:" },
    { "servers", "LIST", KEY, "Kafka's HOST:PORT, or nats://HOST or tls://HOST" },
    { "consumer", "NAME", KEY, "the consumer group or durable consumer (default sluice)" },
    { "timeout", "TIME", KEY,
      "the broker reassigns a dead collector's messages after this time (default 15s)" },
    { "subjects", "LIST", LIST, "store only these subjects of the NATS stream" },
    { "format", "NAME", KEY, "a built-in format or a mapping file (default: Sluice's JSON)" },
    { "symbol", "SYMBOL", KEY, "the symbol for records that have none" },
    { "offset-ids", NULL, KEY, "derive every id from the message's offset" },
    { "secrets-dir", "DIR", KEY, "the directory with the TLS and login files" },
    { "client-cert", "FILE", KEY, "the certificate for the broker" },
    { "client-key", "FILE", KEY, "the key of that certificate" },
    { "user", "NAME", KEY, "the user name for the broker" },
    { "password", "FILE", KEY, "the file with the user's password" },
    { "sasl", "NAME", KEY, "Kafka: PLAIN (default), SCRAM-SHA-256 or SCRAM-SHA-512" },
    { "tls", "BOOL", KEY, "Kafka: use TLS (default: for remote brokers)" },
    { "token", "FILE", KEY, "NATS: log in with a token" },
    { "creds", "FILE", KEY, "NATS: with a .creds file" },
    { "nkey", "FILE", KEY, "NATS: with the seed of an nkey" },
    { .name = NULL },
};

static const struct flag file_flags[] = {
    { .help = "Options of the collector:" },
    { "config", "FILE", FLAG_TEXT(file), "a YAML file with `feeds`, and any of the options below" },
    { "check", NULL, FLAG_BOOL(check), "validate the feeds without connecting" },
    { "probe", NULL, FLAG_BOOL(probe), "only try each channel and REST call of the exchanges" },
    { .name = NULL },
};

static const struct flag flags[] = {
    { "address", "HOST:PORT", FLAG_TEXT(address),
      "the nodes, separated by commas (default 127.0.0.1:7400)" },
    { "token-file", "FILE", FLAG_TEXT(token_file), "the token that the nodes ask for" },
    { "insecure-token", NULL, FLAG_BOOL(insecure_token, .in_full = true),
      "send the token beyond loopback without TLS" },
    { "durability", "quorum|region", FLAG_CHOICE(durability, "quorum|region", .min = SLUICE_QUORUM),
      "the receipt that an event needs to leave the spool" },
    { "history", NULL, FLAG_BOOL(history), "also store events older than skew.past_ms" },
    { "state", "DIR", FLAG_TEXT(state),
      "the directory for spools (default ~/.local/state/sluice/collect)" },
    { "collector", "NAME", FLAG_TEXT(collector),
      "the collector's name in the status (default: the host name)" },
    { "metrics", "ADDRESS", FLAG_TEXT(metrics), "serve /metrics at HOST:PORT, or a loopback PORT" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "collect",
    .about = "sluice collect FROM [WORD...] [OPTIONS]\n"
             "sluice collect --config FILE [OPTIONS]\n\n"
             "Stores live feeds until it is stopped, and records missing data as gaps. FROM is\n"
             "an exchange's name or file, itch, iex, kafka or nats. Each WORD is a symbol or a\n"
             "topic. An exchange's symbol may be a pattern such as '*USDT'.\n"
             "\n"
             "While the cluster is unreachable, events wait in a spool on disk. With --config,\n"
             "SIGHUP reloads the exchanges' symbols from the file.\n",
    .flags = { reader_flags, file_flags, flags, cli_profile_flags, cli_tls_flags, cli_help_flags },
    .more = "\nExit codes: 0 stopped, 1 a feed has failed and none is left, or events that were\n"
            "only in memory are lost, 2 usage, 4 refused. With --probe: 0 all works,\n"
            "1 something has failed, 5 nothing has failed, but a channel was quiet.\n"
            "\nExamples:\n"
            "  sluice collect binance BTCUSDT ETHUSDT\n"
            "  sluice collect okx --probe\n"
            "  sluice collect --config feeds.yaml --check\n",
    .arguments = true,
};

static const struct reader_row *reader_find(const char *from)
{
    const struct reader_row *r = readers;

    while (r->from != NULL && strcmp(r->from, from) != 0)
        r++;
    return r;
}

static int key_read(struct collect *c, struct feed *f, const struct yaml_node *k, const char *from)
{
    const int which = command_line_choice("source|name|silence|spool_size|from", k->name);
    bool is_known = which >= 0;

    if ((which == 0 || which == 1) && (k->text[0] == '\0' || strlen(k->text) >= FEED_NAME_BYTES))
        return REFUSE(c, k, "%s takes a text of 1 to %u bytes", k->name, FEED_NAME_BYTES - 1);
    if (which == 0 || which == 1)
        strcpy(which == 0 ? f->source : f->state.name, k->text);
    if (which == 2 && (quantity_read("ms", k->text, &f->state.silent_ms_max) < 0 ||
                       (f->state.silent_ms_max > 0 && strpbrk(k->text, "smhd") == NULL)))
        return REFUSE(c, k, "silence takes a time such as 30s or 12h, or 0");
    if (which == 3 && (quantity_read("bytes", k->text, &f->spool_bytes_max) < 0 ||
                       f->spool_bytes_max < SPOOL_BYTES_MIN))
        return REFUSE(c, k, "spool_size takes a size of at least 64KiB, such as 4GiB");
    for (const char *const *own = f->kind->keys; *own != NULL; own++)
        is_known |= strcmp(*own, k->name) == 0;
    return is_known ? 0
                    : yaml_refuse(c->error, c->file, k->name_line, k->name_column,
                                  "a feed from %s takes no `%s`", from, k->name);
}

static int feed_add(struct collect *c, const struct yaml_node *keys)
{
    const struct yaml_node *from = yaml_child(keys, "from");
    struct feed *f = c->feed + c->feeds;
    void *reader = NULL;

    if (from == NULL || from->text[0] == '\0')
        return REFUSE(c, keys, "a feed needs `from`: an exchange, itch, iex, kafka or nats");
    if (c->feeds == FEEDS_MAX)
        return REFUSE(c, keys, "a collector takes at most %u feeds", FEEDS_MAX);
    const char *base = basename(from->text), *dot = strrchr(base, '.') ?: strchr(base, '\0');

    c->feeds++;
    f->kind = reader_find(from->text)->reader;
    f->has_symbol_streams = f->kind == &exchange_reader;
    f->has_daily_files = f->kind == &exchange_reader;
    f->spool_bytes_max = 1u << 30;
    f->state.silent_ms_max = 60000;
    snprintf(f->source, sizeof f->source, "%.*s", (int)(dot - base), base);
    for (const struct yaml_node *k = keys->first; k != NULL; k = k->next)
        if (key_read(c, f, k, from->text) < 0)
            return -EINVAL;
    if (f->state.name[0] == '\0')
        memcpy(f->state.name, f->source, sizeof f->source);
    if (strchr(".", f->state.name[0]) != NULL || strchr(f->state.name, '/') != NULL)
        return REFUSE(c, keys, "the feed needs a `name` without a slash or a leading dot");
    for (const struct feed *other = c->feed; other < f; other++)
        if (strcmp(other->state.name, f->state.name) == 0)
            return REFUSE(c, keys, "two feeds are named %s: give one a `name`", f->state.name);
    if (f->kind->open(&reader, f, c->file, keys, c->error) < 0)
        return -EINVAL;
    f->reader = reader;
    if (f->kind == &exchange_reader && !c->probe && yaml_child(keys, "symbols") == NULL)
        return REFUSE(c, keys, "an exchange needs a list of symbols");
    return 0;
}

/* A key beside `feeds` is an option of the collector, unless the command line has that too. */
static int option_read(struct collect *c, const struct yaml_node *k)
{
    const char *name = strcmp(k->name, "token_file") == 0       ? "token-file"
                       : strcmp(k->name, "insecure_token") == 0 ? "insecure-token"
                                                                : k->name;
    struct command_words *w = &c->common.words;

    for (unsigned i = 0; i < w->flags; i++) {
        const struct flag *f = w->flag[i];
        void *to = f->to.shared ? (void *)&c->common : c;

        if (strcmp(f->name, name) != 0 || f->to.kind == FLAG_IS_CALL ||
            command_line_choice("config|check|probe|help", name) >= 0)
            continue;
        if (w->given[i]++ > 0)
            return 0;
        c->common.profile_is_inherited &= strcmp(name, "profile") != 0;
        if (f->value == NULL ? yaml_bool(k, (bool *)to + f->to.offset)
                             : k->text[0] != '\0' && command_line_take(f, to, k->text) == 0)
            return 0;
        return REFUSE(c, k, "%s takes %s", k->name, f->value ?: "true or false");
    }
    return yaml_refuse(c->error, c->file, k->name_line, k->name_column, "a collector takes no `%s`",
                       k->name);
}

static int file_parse(struct collect *c, const struct text_file *text)
{
    int rc = yaml_parse(&c->doc, c->file, text->data, text->bytes, c->error);
    const struct yaml_node *feeds;

    if (rc < 0)
        return rc;
    feeds = yaml_child(c->doc.nodes > 0 ? c->doc.node : NULL, "feeds");
    if (feeds == NULL || feeds->type != YAML_SEQUENCE || feeds->first == NULL)
        return yaml_refuse(c->error, c->file, feeds ? feeds->line : 1, 1,
                           "it needs a list `feeds`");
    for (const struct yaml_node *k = c->doc.node->first; k != NULL && rc == 0; k = k->next)
        rc = k != feeds ? option_read(c, k) : 0;
    for (const struct yaml_node *k = feeds->first; k != NULL && rc == 0; k = k->next)
        rc = feed_add(c, k);
    return rc;
}

static int feeds_read(struct collect *c)
{
    static const char no_place[] = NO_FILE ":0:0: ";
    const struct command_words *w = &c->common.words;

    c->typed = *w;
    if (c->check && c->probe)
        return cli_usage("give only one of --check and --probe");
    if (c->file != NULL ? w->args > 0 || c->keys.first != NULL : w->args == 0)
        return cli_usage("describe one feed by FROM and options, or give --config FILE");
    if (c->file != NULL) {
        struct text_file text = { 0 };
        int rc = text_file_read(&text, c->file, YAML_BYTES_MAX, CLI_USAGE);

        if (rc == CLI_OK && file_parse(c, &text) < 0)
            rc = cli_error(CLI_USAGE, "%s", c->error);
        free(text.data);
        return rc;
    }
    c->file = NO_FILE;
    key_take(&c->keys, "from", w->arg[0]);
    for (int i = 1; i < w->args; i++)
        list_take(&c->keys, reader_find(w->arg[0])->words, w->arg[i]);
    if (feed_add(c, &c->keys) == 0)
        return CLI_OK;
    return cli_usage("%s", c->error + (strstr(c->error, no_place) == c->error) * strlen(no_place));
}

static int feeds_open(struct collect *c)
{
    const char *unit = getenv("STATE_DIRECTORY") ?: "", *user = getenv("XDG_STATE_HOME") ?: "";
    struct tls_files *tls = &c->common.tls;
    char folder[PATH_MAX], host[FEED_NAME_BYTES] = "";
    struct sluice_options o;

    if (reach_ingest(&c->common, "address", &c->address, tls) != CLI_OK)
        return CLI_USAGE;
    if (cli_tls_files(tls) % 3 != 0)
        return cli_usage("TLS needs all of --ca, --cert and --key");
    snprintf(folder, sizeof folder, "%s%s/sluice/collect", *user ? user : getenv("HOME") ?: ".",
             *user ? "" : "/.local/state");
    (void)gethostname(host, sizeof host);
    sluice_options_init(&o);
    o.addresses = c->address ?: o.addresses;
    o.producer = "sluice-collect";
    o.ca = tls->ca;
    o.cert = tls->cert;
    o.key = tls->key;
    o.token_file = c->token_file;
    o.insecure = c->insecure_token;
    o.durability = c->durability;
    o.history = c->history;
    for (struct feed *f = c->feed; f < c->feed + c->feeds; f++) {
        f->options = o;
        snprintf(f->state.collector, FEED_NAME_BYTES, "%s", c->collector ?: host);
        const int rc = feed_open(f, c->state ?: *unit ? unit : folder, c->error);

        if (rc < 0)
            return cli_error(rc == -EINVAL ? CLI_USAGE : CLI_REFUSED, "%s", c->error);
    }
    return CLI_OK;
}

static int feeds_probe(struct collect *c)
{
    size_t probed = 0;
    enum feed_probed worst = FEED_PROBED_WORKS;

    for (const struct feed *f = c->feed; f < c->feed + c->feeds; f++)
        probed += f->kind->probe != NULL;
    if (probed == 0)
        return cli_usage("--probe is for exchanges");
    for (const struct feed *f = c->feed; f < c->feed + c->feeds; f++) {
        if (f > c->feed)
            putchar('\n');
        if (f->kind->probe == NULL) {
            printf("%s: not tried, because it is no exchange\n", f->state.name);
            continue;
        }
        const enum feed_probed found = f->kind->probe(f->reader, stdout);

        worst = found > worst ? found : worst;
    }
    if (worst == FEED_PROBED_FAILED)
        return CLI_NEGATIVE;
    return worst == FEED_PROBED_QUIET ? EXIT_QUIET : CLI_OK;
}

/* A pipe cannot be read twice, and might keep this thread from its signals. */
static int file_read_again(struct collect *fresh)
{
    struct text_file text = { 0 };
    struct stat about;
    int rc;

    if (strcmp(fresh->file, "-") == 0 ||
        (stat(fresh->file, &about) == 0 && !S_ISREG(about.st_mode)))
        return text_refuse(fresh->error, sizeof fresh->error, "%s is no regular file", fresh->file);
    if (text_file_read(&text, fresh->file, YAML_BYTES_MAX, CLI_USAGE) == CLI_OK)
        rc = file_parse(fresh, &text);
    else
        rc = text_refuse(fresh->error, sizeof fresh->error, "cannot read %s", fresh->file);
    free(text.data);
    return rc;
}

/* Checks the whole file as --check does, before it changes any running feed. */
static void feeds_reload(struct collect *c)
{
    struct collect *fresh = ALLOC_ALIGNED(struct collect);

    if (fresh == NULL) {
        report_error("reload_failed", "the reload has changed nothing: there is no memory");
        return;
    }
    fresh->file = c->file;
    fresh->common.words = c->typed;
    if (file_read_again(fresh) < 0)
        report_error("reload_failed", "the reload has changed nothing: %s", fresh->error);
    else
        collect_reload(&(struct collect_file){ c->doc.node, c->feed },
                       &(struct collect_file){ fresh->doc.node, fresh->feed });
    for (size_t i = 0; i < fresh->feeds; i++)
        feed_fini(&fresh->feed[i]);
    yaml_fini(&fresh->doc);
    free(fresh);
}

/* Makes SIGHUP a request to reload, and returns its descriptor. Without a file to reload the set of
 * signals is empty, so SIGHUP ends the process as usual. */
static int hangup_open(const struct collect *c)
{
    sigset_t hangup;

    sigemptyset(&hangup);
    if (c->file != NULL && !c->check && !c->probe)
        sigaddset(&hangup, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &hangup, NULL);
    return signalfd(-1, &hangup, SFD_CLOEXEC | SFD_NONBLOCK);
}

static void hangup_take(struct collect *c)
{
    struct signalfd_siginfo info;
    const ssize_t bytes = read(c->hangup_fd, &info, sizeof info);

    if (bytes > 0)
        feeds_reload(c);
}

/* Runs until a signal comes, or all feeds have ended. A second signal ends the process at once. */
static int feeds_run(struct collect *c, const sigset_t *signals)
{
    const int stop_fd = eventfd(0, EFD_CLOEXEC), ended_fd = eventfd(0, EFD_CLOEXEC);
    const int listener = c->metrics != NULL ? collect_metrics_listen(c->metrics) : -1;
    struct pollfd fd[] = { { signalfd(-1, signals, SFD_CLOEXEC), POLLIN, 0 },
                           { ended_fd, POLLIN, 0 },
                           { listener, POLLIN, 0 },
                           { c->hangup_fd, POLLIN, 0 } };
    int rc = stop_fd < 0 || ended_fd < 0 || fd[0].fd < 0 || c->hangup_fd < 0 ? -EMFILE : 0;
    bool has_failed = false;

    if (c->metrics != NULL && listener < 0)
        return cli_error(listener == -EINVAL ? CLI_USAGE : CLI_REFUSED, "cannot listen at %s: %s",
                         c->metrics, strerror(-listener));
    pthread_sigmask(SIG_BLOCK, signals, NULL);
    for (size_t i = 0; i < c->feeds && rc == 0; i++) {
        c->feed[i].stop_fd = stop_fd;
        c->feed[i].ended_fd = ended_fd;
        rc = feed_start(&c->feed[i]);
    }
    for (eventfd_t ended = 0, n; rc == 0 && ended < c->feeds && fd[0].revents == 0;) {
        if (poll(fd, 4, -1) > 0 && fd[1].revents != 0 && eventfd_read(ended_fd, &n) == 0)
            ended += n;
        if (fd[2].revents != 0)
            collect_metrics_answer(listener, c->feed, c->feeds);
        if (fd[3].revents != 0)
            hangup_take(c);
    }
    for (size_t i = 0; i < c->feeds; i++) {
        c->feed[i].is_stopping = true;
        has_failed |= c->feed[i].has_failed;
    }
    (void)eventfd_write(stop_fd, 1);
    const bool was_told = sigtimedwait(signals, NULL, &(struct timespec){ 0 }) > 0;

    pthread_sigmask(SIG_UNBLOCK, signals, NULL);
    if (rc < 0)
        return cli_error(CLI_REFUSED, "cannot start the feeds: %s", strerror(-rc));
    return has_failed && !was_told ? CLI_NEGATIVE : CLI_OK;
}

int collect_main(int argc, char **argv)
{
    static struct collect c;
    struct rlimit files;
    sigset_t signals;
    int rc;

    c.keys = (struct yaml_node){ .type = YAML_MAPPING, .text = "" };
    if ((rc = cli_parse(&command, argc, argv, &c, &c.common)) >= 0)
        return rc;
    report_init(REPORT_INFO, REPORT_TEXT, STDERR_FILENO);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) /* each segment of a spool is open */
        (void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){ files.rlim_max, files.rlim_max });
    c.hangup_fd = hangup_open(&c);
    rc = feeds_read(&c);
    if (rc == CLI_OK && c.check)
        printf("%zu %s valid\n", c.feeds, c.feeds == 1 ? "feed is" : "feeds are");
    else if (rc == CLI_OK && c.probe)
        rc = feeds_probe(&c);
    else if (rc == CLI_OK && (rc = feeds_open(&c)) == CLI_OK)
        rc = feeds_run(&c, &signals);
    for (size_t i = 0; i < c.feeds; i++) {
        feed_fini(&c.feed[i]);
        rc = rc == CLI_OK && c.feed[i].has_lost_rest ? CLI_NEGATIVE : rc;
    }
    yaml_fini(&c.doc);
    return cli_finish(rc);
}
