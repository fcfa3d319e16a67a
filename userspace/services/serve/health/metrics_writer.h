/*
 * metrics_writer.h - the text formats of Prometheus and OpenMetrics, for metrics.c.
 */
#ifndef SLUICE_SERVE_HEALTH_METRICS_WRITER_H
#define SLUICE_SERVE_HEALTH_METRICS_WRITER_H

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"

enum kind { COUNTER, GAUGE, HISTOGRAM };

struct writer {
    FILE *out;
    bool open_metrics;
    const char *name; /* of the family */
    enum kind kind;
};

/* In OpenMetrics, a counter's family is named without the suffix that its samples have. */
static inline void family(struct writer *w, enum kind kind, const char *name, const char *help)
{
    static const char *const type[] = { "counter", "gauge", "histogram" };
    const char *suffix = kind == COUNTER && !w->open_metrics ? "_total" : "";

    w->name = name;
    w->kind = kind;
    fprintf(w->out, "# HELP sluice_%s%s %s\n# TYPE sluice_%s%s %s\n", name, suffix, help, name,
            suffix, type[kind]);
}

static inline void put_label(FILE *out, const char *name, const char *value)
{
    fprintf(out, "%s=\"", name);
    for (; *value != '\0'; value++) {
        if (*value == '\n')
            fputs("\\n", out);
        else if (*value == '"' || *value == '\\')
            fprintf(out, "\\%c", *value);
        else
            fputc(*value, out);
    }
    fputc('"', out);
}

static inline void begin_with(struct writer *w, const char *suffix, const char *label,
                              const char *value)
{
    fprintf(w->out, "sluice_%s%s", w->name, suffix);
    if (label != NULL) {
        fputc('{', w->out);
        put_label(w->out, label, value);
        fputc('}', w->out);
    }
    fputc(' ', w->out);
}

static inline void begin(struct writer *w, const char *label, const char *value)
{
    begin_with(w, w->kind == COUNTER ? "_total" : "", label, value);
}

static inline void sample(struct writer *w, const char *label, const char *value, uint64_t n)
{
    begin(w, label, value);
    fprintf(w->out, "%" PRIu64 "\n", n);
}

static inline void sample_numbered(struct writer *w, const char *label, uint32_t number, uint64_t n)
{
    char value[16];

    snprintf(value, sizeof value, "%" PRIu32, number);
    sample(w, label, value, n);
}

static inline void put_seconds(FILE *out, uint64_t ns)
{
    fprintf(out,
            "%llu.%09llu"
            "\n",
            ns / NS_PER_S, ns % NS_PER_S);
}

/* All ones stand for a time that is not known, and may have any length. */
static inline void sample_seconds(struct writer *w, const char *label, const char *value,
                                  uint64_t ns)
{
    begin(w, label, value);
    if (ns == UINT64_MAX)
        fputs("+Inf\n", w->out);
    else
        put_seconds(w->out, ns);
}

static inline void one(struct writer *w, enum kind kind, const char *name, const char *help,
                       uint64_t n)
{
    family(w, kind, name, help);
    sample(w, NULL, "", n);
}

static inline void one_seconds(struct writer *w, enum kind kind, const char *name, const char *help,
                               uint64_t ns)
{
    family(w, kind, name, help);
    sample_seconds(w, NULL, "", ns);
}

/* A bound in seconds as OpenMetrics wants it: "0.00025", "1.0". */
static inline void put_bound(FILE *out, uint64_t ns)
{
    char text[32];
    int n = snprintf(text, sizeof text, "%llu.%09llu", ns / NS_PER_S, ns % NS_PER_S);

    while (text[n - 1] == '0' && text[n - 2] != '.')
        n--;
    fprintf(out, "%.*s", n, text);
}

/* bound_ns 0: the last bucket, which has no bound. */
static inline void put_bucket(struct writer *w, const char *label, const char *value,
                              uint64_t bound_ns, uint64_t n)
{
    fprintf(w->out, "sluice_%s_bucket{", w->name);
    if (label != NULL)
        put_label(w->out, label, value);
    fputs(label != NULL ? ",le=\"" : "le=\"", w->out);
    if (bound_ns != 0)
        put_bound(w->out, bound_ns);
    else
        fputs("+Inf", w->out);
    fprintf(w->out, "\"} %" PRIu64 "\n", n);
}

static inline void put_histogram_end(struct writer *w, const char *label, const char *value,
                                     uint64_t sum_ns, uint64_t n)
{
    begin_with(w, "_sum", label, value);
    put_seconds(w->out, sum_ns);
    begin_with(w, "_count", label, value);
    fprintf(w->out, "%" PRIu64 "\n", n);
}

#endif
