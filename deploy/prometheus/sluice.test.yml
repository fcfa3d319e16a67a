# promtool test rules sluice.test.yml
rule_files:
  - sluice.rules.yml
evaluation_interval: 1m

tests:
  - name: more than 10 errors in 5 minutes, twice in a row
    interval: 1m
    input_series:
      # 3 errors a minute from the start, and none after minute 20.
      - series: sluice_events_rejected_total{job="sluice", instance="a", reason="source_missing"}
        values: "0+2x20 40x20"
      - series: sluice_frames_malformed_total{job="sluice", instance="a"}
        values: "0+1x20 20x20"
      # What the policy leaves out is no error.
      - series: sluice_events_rejected_total{job="sluice", instance="a", reason="sampled_out"}
        values: "0+1000x40"
    alert_rule_test:
      - { eval_time: 6m, alertname: SluiceErrors, exp_alerts: [] } # once
      - eval_time: 12m
        alertname: SluiceErrors
        exp_alerts:
          - exp_labels: { job: sluice, severity: warning }
            exp_annotations:
              summary: "15 events or requests were invalid or refused in 5 minutes, for the second time in a row"
              action: "`sluice ledger` shows the reasons."
      - { eval_time: 26m, alertname: SluiceErrors, exp_alerts: [] }

  - name: one line of a feed is down, and another one is late
    interval: 1m
    input_series:
      - { series: 'sluice_line_up{instance="n", feed="f", line="a"}', values: "1 1 0x18" }
      - { series: 'sluice_line_datagrams_total{instance="n", feed="f", line="a"}', values: "0x20" }
      - { series: 'sluice_line_missed_total{instance="n", feed="f", line="a"}', values: "0+600x20" }
      - { series: 'sluice_line_delay_seconds_total{instance="n", feed="f", line="a"}', values: "0x20" }
      - { series: 'sluice_line_up{instance="n", feed="f", line="b"}', values: "1x20" }
      - { series: 'sluice_line_datagrams_total{instance="n", feed="f", line="b"}', values: "0+600x20" }
      - { series: 'sluice_line_missed_total{instance="n", feed="f", line="b"}', values: "0+1x20" }
      - { series: 'sluice_line_delay_seconds_total{instance="n", feed="f", line="b"}', values: "0+150x20" }
    alert_rule_test:
      - eval_time: 4m
        alertname: SluiceLineDown
        exp_alerts:
          - exp_labels: { instance: "n", feed: f, line: a, severity: warning }
            exp_annotations:
              summary: "n cannot receive the line a of the feed f"
              action: "`sluice status` says why."
      - eval_time: 15m
        alertname: SluiceLineMisses
        exp_alerts:
          - exp_labels: { instance: "n", feed: f, line: a, severity: warning }
            exp_annotations:
              summary: "On n, the line a misses 100% of the feed f"
              action: "docs/send/multicast.md#a-line-receives-nothing"
      - eval_time: 15m
        alertname: SluiceLineLags
        exp_alerts:
          - exp_labels: { instance: "n", feed: f, line: b, severity: warning }
            exp_annotations:
              summary: "On n, the line b of the feed f is 250ms behind"
              action: "Check the network between its sender and this node."

  - name: a difference between two logs is reported at once
    interval: 1m
    input_series:
      - series: sluice_cluster_differing_node{job="sluice", instance="a"}
        values: "0 0 3"
    alert_rule_test:
      - { eval_time: 1m, alertname: SluiceLogsDiffer, exp_alerts: [] }
      - eval_time: 2m
        alertname: SluiceLogsDiffer
        exp_alerts:
          - exp_labels: { job: sluice, instance: a, severity: critical }
            exp_annotations:
              summary: "a has other committed entries than node 3"
              action: "docs/runbook.md#the-logs-of-two-nodes-differ"

  - name: ten errors in 5 minutes are not more than ten
    interval: 1m
    input_series:
      - series: sluice_events_rejected_total{job="sluice", instance="a", reason="source_missing"}
        values: "0+2x30"
    alert_rule_test:
      - { eval_time: 20m, alertname: SluiceErrors, exp_alerts: [] }

  - name: a mean latency above 5 s, three times in a row
    interval: 1m
    input_series:
      # 10 events a minute that take 6 s each.
      - series: sluice_event_latency_seconds_sum{job="sluice", instance="a"}
        values: "0+60x40"
      - series: sluice_event_latency_seconds_count{job="sluice", instance="a"}
        values: "0+10x40"
    alert_rule_test:
      - { eval_time: 9m, alertname: SluiceSlow, exp_alerts: [] } # twice
      - eval_time: 16m
        alertname: SluiceSlow
        exp_alerts:
          - exp_labels: { job: sluice, severity: warning }
            exp_annotations:
              summary: "Events wait 6s for their answer, on average, for the third time in a row"
              action: "`sluice status` shows whether the disk, the leader or another node is slow."

  - name: a node without events is not slow, and a short delay is none
    interval: 1m
    input_series:
      - series: sluice_event_latency_seconds_sum{job="sluice", instance="a"}
        values: "0x10 60+60x5 360x25"
      - series: sluice_event_latency_seconds_count{job="sluice", instance="a"}
        values: "0x10 10+10x5 60x25"
    alert_rule_test:
      - { eval_time: 10m, alertname: SluiceSlow, exp_alerts: [] }
      - { eval_time: 16m, alertname: SluiceSlow, exp_alerts: [] }
      - { eval_time: 30m, alertname: SluiceSlow, exp_alerts: [] }

  - name: nodes, disks and certificates
    interval: 1m
    input_series:
      - { series: 'up{job="sluice", instance="a"}', values: "1x5 0x20" }
      - { series: 'sluice_node_ready{job="sluice", instance="b"}', values: "1x5 0x20" }
      - { series: 'sluice_cluster_lag_seconds{job="sluice", instance="b"}', values: "0x5 99x20" }
      - { series: 'sluice_region_unreachable_seconds{job="sluice", instance="b"}', values: "0x5 60+60x20" }
      - { series: 'sluice_disk_full{job="sluice", instance="b"}', values: "0x5 1x20" }
      - { series: 'sluice_certificate_expiry_timestamp_seconds{job="sluice", instance="b"}', values: "1209900x25" }
      - { series: 'sluice_ledger_balances{job="sluice", instance="b", part="events"}', values: "1x5 0x20" }
      - { series: 'sluice_datagrams_dropped_total{job="sluice", instance="b", reason="kernel"}', values: "0x5 1+1x20" }
      - { series: 'sluice_datagrams_dropped_total{job="sluice", instance="b", reason="source_denied"}', values: "0+9x25" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SluiceNodeDown"}', value: 1 }
          - { labels: '{alertname="SluiceNotReady"}', value: 1 }
          - { labels: '{alertname="SluiceNodeBehind"}', value: 1 }
          - { labels: '{alertname="SluiceRegionUnreachable"}', value: 1 }
          - { labels: '{alertname="SluiceDiskFull"}', value: 1 }
          - { labels: '{alertname="SluiceCertificateExpires"}', value: 1 }
          - { labels: '{alertname="SluiceAccountDoesNotBalance"}', value: 1 }
          - { labels: '{alertname="SluiceDatagramsLost"}', value: 1 }

  - name: a card misses packets, one only ignores foreign ones, and one node gets no datagrams
    interval: 1m
    input_series:
      - { series: 'sluice_host_packets_dropped_total{job="sluice", instance="a", reason="missed"}', values: "0+1x20" }
      - { series: 'sluice_host_packets_dropped_total{job="sluice", instance="b", reason="missed"}', values: "7x20" }
      - { series: 'sluice_host_packets_dropped_total{job="sluice", instance="b", reason="dropped"}', values: "0+1x20" }
      - { series: 'sluice_host_packets_dropped_total{job="sluice", instance="c", reason="missed"}', values: "0+1x20" }
      - { series: 'sluice_datagrams_seen_total{job="sluice", instance="a"}', values: "0+9x20" }
      - { series: 'sluice_datagrams_seen_total{job="sluice", instance="b"}', values: "0+9x20" }
      - { series: 'sluice_datagrams_seen_total{job="sluice", instance="c"}', values: "0x20" }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="SluiceHostDropsPackets", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }

  - name: a disk that fills up is noticed in time
    interval: 10m
    input_series:
      - { series: 'sluice_disk_free_bytes{job="sluice", instance="a"}', values: "100e9-0.3e9x60" }
      - { series: 'sluice_disk_free_bytes{job="sluice", instance="b"}', values: "100e9-0.1e9x60" }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="SluiceDiskFillsUp", alertstate="firing"})
        eval_time: 8h
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }

  - name: one archive stands still while events come, one is quiet, and one is damaged
    interval: 1m
    input_series:
      - { series: 'sluice_archive_newest_age_seconds{job="sluice", instance="a"}', values: "0+60x400" }
      - { series: 'sluice_archive_events_at_risk{job="sluice", instance="a"}', values: "0+10x400" }
      - { series: 'sluice_archive_problem{job="sluice", instance="a"}', values: "1x400" }
      - { series: 'sluice_disk_time_to_full_seconds{job="sluice", instance="a"}', values: "900000x400" }
      - { series: 'sluice_archive_newest_age_seconds{job="sluice", instance="b"}', values: "0+60x400" }
      - { series: 'sluice_archive_events_at_risk{job="sluice", instance="b"}', values: "0x400" }
      - { series: 'sluice_archive_missing_index{job="sluice", instance="c"}', values: "7x400" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 390m
        exp_samples:
          - { labels: '{alertname="SluiceArchiveBehind", instance="a"}', value: 1 }
          - { labels: '{alertname="SluiceArchiveFails", instance="a"}', value: 1 }
          - { labels: '{alertname="SluiceDiskFillsSlowly", instance="a"}', value: 1 }
          - { labels: '{alertname="SluiceArchiveDamaged", instance="c"}', value: 1 }

  - name: one node differs from a signed checkpoint, and one cannot sign
    interval: 1m
    input_series:
      - { series: 'sluice_checkpoint_differs{job="sluice", instance="a"}', values: "1x30" }
      - { series: 'sluice_checkpoint_problem{job="sluice", instance="a"}', values: "1x30" }
      - { series: 'sluice_checkpoint_differs{job="sluice", instance="b"}', values: "0x30" }
      - { series: 'sluice_checkpoint_problem{job="sluice", instance="b"}', values: "1x30" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="SluiceCheckpointDiffers", instance="a"}', value: 1 }
          - { labels: '{alertname="SluiceCheckpointsIncomplete", instance="b"}', value: 1 }

  - name: one job fails for long, and one briefly
    interval: 1m
    input_series:
      - { series: 'sluice_job_problem{job="sluice", instance="a", name="ledger"}', values: "1x30" }
      - { series: 'sluice_job_problem{job="sluice", instance="b", name="index"}', values: "0x25 1x5" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="SluiceJobFails", instance="a"}', value: 1 }

  - name: one table has a lasting problem, and one a brief one
    interval: 1m
    input_series:
      - { series: 'sluice_table_problem{job="sluice", instance="a"}', values: "1x30" }
      - { series: 'sluice_table_problem{job="sluice", instance="b"}', values: "0x20 1x10" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="SluiceTableFails", instance="a"}', value: 1 }

  - name: a rule falls behind, and gives up events once
    interval: 1m
    input_series:
      - { series: 'sluice_rule_lag_seconds{job="sluice", instance="a"}', values: "0x19 60+60x9 0x30" }
      - { series: 'sluice_dead_letters{job="sluice", instance="a"}', values: "3x19 7x40" }
    promql_expr_test:
      - { expr: count by (alertname) (ALERTS), eval_time: 18m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS)
        eval_time: 28m
        exp_samples:
          - { labels: '{alertname="SluiceRuleBehind"}', value: 1 }
          - { labels: '{alertname="SluiceDeadLetters"}', value: 1 }
      - { expr: count by (alertname) (ALERTS), eval_time: 50m, exp_samples: [] }

  - name: a gap that is closed at once raises nothing, and one that stays does
    interval: 1m
    input_series:
      - { series: 'sluice_gaps_open{job="sluice", instance="a"}', values: "0 1 0 0 2x5 0x5" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="SluiceGap"}', value: 1 }
      - { expr: count(ALERTS), eval_time: 12m, exp_samples: [] }

  - name: a long outage with a damaged spill at a, and only an election at b
    interval: 1m
    input_series:
      - { series: 'sluice_spill_age_seconds{job="sluice", instance="a"}', values: "0+60x8" }
      - { series: 'sluice_spill_time_to_full_seconds{job="sluice", instance="a"}', values: "1200-60x8" }
      - { series: 'sluice_spill_damaged_bytes_total{job="sluice", instance="a"}', values: "512x8" }
      - { series: 'sluice_spill_age_seconds{job="sluice", instance="b"}', values: "0x7 2" }
      - { series: 'sluice_spill_time_to_full_seconds{job="sluice", instance="b"}', values: "9999x7 100" }
      - { series: 'sluice_spill_damaged_bytes_total{job="sluice", instance="b"}', values: "0x8" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="SluiceSpillWaits", instance="a"}', value: 1 }
          - { labels: '{alertname="SluiceSpillFillsUp", instance="a"}', value: 1 }
          - { labels: '{alertname="SluiceSpillLostEvents", instance="a"}', value: 1 }

  - name: feeds and collectors that stop, streams that are not tracked, and events that are set aside
    interval: 1m
    input_series:
      - { series: 'sluice_collector_state{job="sluice", collector="a", feed="w", state="ended"}', values: "1x9" }
      - { series: 'sluice_collector_state{job="sluice", collector="a", feed="x", state="silent"}', values: "1x9" }
      - { series: 'sluice_collector_state{job="sluice", collector="a", feed="y", state="disconnected"}', values: "1x9" }
      - { series: 'sluice_collector_state{job="sluice", collector="a", feed="z", state="unheard"}', values: "1x9" }
      - { series: 'sluice_streams_untracked_total{job="sluice", instance="a"}', values: "0 1x8" }
      - { series: 'sluice_events_set_aside{job="sluice", instance="a"}', values: "0 6x8" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="SluiceFeedStopped"}', value: 2 }
          - { labels: '{alertname="SluiceCollectorUnheard"}', value: 1 }
          - { labels: '{alertname="SluiceStreamUntracked"}', value: 1 }
          - { labels: '{alertname="SluiceEventsSetAside"}', value: 1 }

  - name: a lost feed, a dead collector and a full spill are critical
    interval: 1m
    input_series:
      - { series: 'sluice_node_role{job="sluice", instance="a", role="leader"}', values: "1x9" }
      - { series: 'sluice_node_role{job="sluice", instance="b", role="leader"}', values: "0x9" }
      - series: sluice_collector_state{job="sluice", instance="a", collector="c", feed="x", state="disconnected"}
        values: "1x9"
      - series: sluice_collector_state{job="sluice", instance="a", collector="d", feed="x", state="live"}
        values: "1x9"
      - series: sluice_collector_state{job="sluice", instance="a", collector="e", feed="y", state="unheard"}
        values: "1x9"
      - series: sluice_collector_state{job="sluice", instance="a", collector="e", feed="z", state="unheard"}
        values: "1x9"
      - { series: 'sluice_line_up{job="sluice", instance="a", feed="m", line="a"}', values: "1 0x8" }
      - { series: 'sluice_line_up{job="sluice", instance="a", feed="m", line="b"}', values: "1 0x8" }
      - { series: 'sluice_spill_time_to_full_seconds{job="sluice", instance="b"}', values: "9999x2 0x6" }
    promql_expr_test:
      - { expr: 'count(ALERTS{severity="critical", alertstate="firing"})', eval_time: 1m, exp_samples: [] }
      - expr: count by (alertname, collector, feed, instance) (ALERTS{severity="critical", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="SluiceFeedLost", collector="c", feed="x"}', value: 1 }
          - { labels: '{alertname="SluiceCollectorDead", collector="e"}', value: 1 }
          - { labels: '{alertname="SluiceAllLinesDown", feed="m"}', value: 1 }
          - { labels: '{alertname="SluiceSpillFull", instance="b"}', value: 1 }

  - name: a closed market wakes nobody, nor do a reconnection, one line that is down, or a node that lags
    interval: 1m
    input_series:
      - { series: 'sluice_node_role{job="sluice", instance="a", role="leader"}', values: "1x30" }
      - { series: 'sluice_node_role{job="sluice", instance="b", role="leader"}', values: "0x30" }
      # One collector runs through the night, and one was stopped at the close.
      - series: sluice_collector_state{job="sluice", instance="a", collector="c", feed="x", state="silent"}
        values: "1x30"
      - series: sluice_collector_state{job="sluice", instance="a", collector="d", feed="y", state="ended"}
        values: "1x30"
      - series: sluice_collector_state{job="sluice", instance="b", collector="d", feed="y", state="unheard"}
        values: "1x30"
      - series: sluice_collector_state{job="sluice", instance="a", collector="e", feed="z", state="disconnected"}
        values: "_x10 1 1 stale"
      - series: sluice_problem{job="sluice", instance="a", code="feed_silent", severity="warning"}
        values: "1x30"
      - { series: 'sluice_line_up{job="sluice", instance="a", feed="m", line="a"}', values: "1x30" }
      - { series: 'sluice_line_up{job="sluice", instance="a", feed="m", line="b"}', values: "0x30" }
      - { series: 'sluice_line_datagrams_total{job="sluice", instance="a", feed="m", line="a"}', values: "77x30" }
      - { series: 'sluice_spill_time_to_full_seconds{job="sluice", instance="a"}', values: "9999x30" }
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{severity="critical", alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: []
      - expr: count by (collector) (ALERTS{alertname="SluiceFeedStopped", alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{collector="c"}', value: 1 }
