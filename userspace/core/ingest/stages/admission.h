/*
 * admission.h - decides which events are taken: the settings' policy and this node's allow list, in
 * the form that the workers and the program in the driver need.
 *
 * Made once for every version of the settings; both apply the same one (bpf/policy.h).
 *
 * Thread:  plain data, read-only once it is made.
 * Memory:  the caller's, some 70 KB.
 */
#ifndef SLUICE_INGEST_STAGES_ADMISSION_H
#define SLUICE_INGEST_STAGES_ADMISSION_H

#include "bpf/policy.h"
#include "config/config.h"
#include "config/settings/settings.h"

#define ADMISSION_RULES_MAX (SETTINGS_SOURCES_MAX + CONFIG_NETWORKS_MAX)

enum { POLICY_ACTIVE, POLICY_SHADOW, POLICY_N };

struct source_network {
    uint8_t ip[16]; /* IPv4 as a mapped address */
    uint8_t bits;   /* of the 128 */
    uint8_t rule;   /* enum source_rule */
    bool ipv4;
    uint64_t hi, lo, mask_hi, mask_lo;
};

struct source_rules {
    uint32_t n;
    bool denies;                                   /* one of the networks is denied */
    struct source_network at[ADMISSION_RULES_MAX]; /* the longest first */
};

struct mapping_set;

struct admission {
    struct settings settings;
    const struct mapping_set *mappings; /* borrowed; the caller sets them, and they may be NULL */
    uint64_t withdrawn_last;            /* for Welcome; the caller sets it */
    struct policy policy[POLICY_N];
    struct source_rules sources[POLICY_N];
    bool has_durabilities; /* the durability of some type is set */
    bool shadow;           /* there is a shadow; otherwise it equals the active policy */
    uint64_t
        shadow_number; /* grows with each that is begun, which is to count from 0; 0: none was */
};

/* If the settings have a network of the allow list, too, the settings decide. */
void admission_init(struct admission *a, const struct settings *settings,
                    const struct config_networks *allow);

/* Returns the rule of the longest network that holds ip, or 0. IPv6 networks hold no IPv4. */
unsigned admission_source(const struct source_rules *r, const struct in6_addr *ip);

#endif
