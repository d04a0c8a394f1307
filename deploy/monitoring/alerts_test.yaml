# promtool test rules alerts_test.yaml
# Each check lists all alerts that fire at its time. A series has one value a minute.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: an election is no alert, a lost quorum is
    interval: 1m
    input_series:
      - &up {series: 'up{job="tiercel",instance="a"}', values: 1x90}
      - series: tiercel_node_has_master{job="tiercel",instance="a"}
        values: 1 0 1 1 0x20
      - series: tiercel_cluster_debt_bytes{tier="1",job="tiercel",instance="a"}
        values: 0 stale 0 0 stale
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TiercelNoMaster"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TiercelNoMaster"}', value: 1}

  - name: the master is not among the targets
    interval: 1m
    input_series:
      - *up
      - series: tiercel_node_has_master{job="tiercel",instance="a"}
        values: 1x30
      - series: tiercel_cluster_debt_bytes{tier="1",job="tiercel",instance="b"}
        values: 0x9 stale
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="TiercelMasterNotScraped"}', value: 1}

  - name: one node is cut off
    interval: 1m
    input_series:
      - *up
      - series: tiercel_node_has_master{job="tiercel",instance="a"}
        values: 1x30
      - series: tiercel_node_has_master{job="tiercel",instance="b"}
        values: 1x4 0x20
      - series: tiercel_cluster_debt_bytes{tier="1",job="tiercel",instance="a"}
        values: 0x30
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelNodeCutOff"}', value: 1}

  - name: one node goes down, then all, then the targets vanish
    interval: 1m
    input_series:
      - series: up{job="tiercel",instance="a"}
        values: 1x14 0x4 stale
      - series: up{job="tiercel",instance="b"}
        values: 1x4 0x14 stale
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelNodeDown"}', value: 1}
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="TiercelNodeDown"}', value: 1}
          - {labels: '{alertname="TiercelAllNodesDown"}', value: 1}
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="TiercelAllNodesDown"}', value: 1}

  - name: two restarts of a node, then a third
    interval: 1m
    input_series:
      - *up
      - series: process_start_time_seconds{job="tiercel",instance="a"}
        values: 1x3 2x3 stale 3x3 4
    promql_expr_test:
      - {expr: *firing, eval_time: 12m, exp_samples: []}
      - expr: *firing
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="TiercelNodeRestartsOften"}', value: 1}

  - name: three changes of master, then a fourth
    interval: 1m
    input_series:
      - *up
      - series: tiercel_node_master_changes_total{job="tiercel",instance="a"}
        values: 0x15 1 2 3 3 4
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TiercelMasterChangesOften"}', value: 1}

  - name: a worker passes through its states
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_workers{state="healthy",job="tiercel",instance="a"}
        values: 3x4 2x20
      - series: tiercel_cluster_workers{state="degraded",job="tiercel",instance="a"}
        values: 0x4 1 1 0x20
      - series: tiercel_cluster_workers{state="unreachable",job="tiercel",instance="a"}
        values: 0x6 1x20
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelWorkerDown"}', value: 1}

  - name: debt outlasts a change of master, and is then repaired
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_debt_bytes{tier="1",job="tiercel",instance="a"}
        values: 9x5 stale
      - series: tiercel_cluster_debt_bytes{tier="1",job="tiercel",instance="b"}
        values: _x7 9x5 0x5
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelCriticalDataLacksCopies"}', value: 1}
      - {expr: *firing, eval_time: 13m, exp_samples: []}

  - name: only a level that has lost its last redundancy is a single point of failure
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_survivable_losses{level="rack",tier="1",job="tiercel",instance="a"}
        values: 1x4 stale
      - series: tiercel_cluster_survivable_losses{level="rack",tier="1",job="tiercel",instance="b"}
        values: _x5 0x40 1x10
      - series: tiercel_cluster_survivable_losses{level="host",tier="1",job="tiercel",instance="b"}
        values: 2x4 1x50
      - series: tiercel_cluster_survivable_losses{level="datacenter",tier="1",job="tiercel",instance="b"}
        values: 0x55
    promql_expr_test:
      - {expr: *firing, eval_time: 33m, exp_samples: []}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="TiercelSinglePointOfFailure"}', value: 1}
      - {expr: *firing, eval_time: 50m, exp_samples: []}

  - name: the debt of a former master, and that of tier 2, is no alert
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_debt_bytes{tier="1",job="tiercel",instance="a"}
        values: 9x5 stale
      - series: tiercel_cluster_debt_bytes{tier="1",job="tiercel",instance="b"}
        values: _x7 0x20
      - series: tiercel_cluster_debt_bytes{tier="2",job="tiercel",instance="b"}
        values: 9x20
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 15m, exp_samples: []}

  - name: failed requests count, failed probes do not
    interval: 1m
    input_series:
      - *up
      - series: tiercel_http_requests_total{route="s3",status="2xx",job="tiercel",instance="a"}
        values: 0+100x30
      - series: tiercel_http_requests_total{route="s3",status="5xx",job="tiercel",instance="a"}
        values: 0+1x10 30+20x20
      - series: tiercel_http_requests_total{route="/readyz",status="5xx",job="tiercel",instance="a"}
        values: 0+100x30
    promql_expr_test:
      - {expr: *firing, eval_time: 12m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TiercelManyErrors"}', value: 1}

  - name: a full quota and unknown S3 calls wake nobody, and hide no failures
    interval: 1m
    input_series:
      - *up
      - series: tiercel_http_requests_total{route="/api/x",status="5xx",job="tiercel",instance="a"}
        values: 0+50x30
      - series: tiercel_http_errors_total{route="/api/x",code="quota_exceeded",job="tiercel",instance="a"}
        values: 0+50x30
      - series: tiercel_http_requests_total{route="s3",status="5xx",job="tiercel",instance="a"}
        values: 0+50x10 570+70x20
      - series: tiercel_http_errors_total{route="s3",code="NotImplemented",job="tiercel",instance="a"}
        values: 0+50x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TiercelManyErrors"}', value: 1}

  - name: SlowFsync of the log
    interval: 1m
    input_series:
      - *up
      - series: tiercel_log_fsync_seconds_bucket{le="0.25",job="tiercel",instance="a"}
        values: 0+100x20 2050+50x30
      - series: tiercel_log_fsync_seconds_bucket{le="0.5",job="tiercel",instance="a"}
        values: 0+100x51
      - series: tiercel_log_fsync_seconds_bucket{le="+Inf",job="tiercel",instance="a"}
        values: 0+100x51
    promql_expr_test:
      - {expr: *firing, eval_time: 28m, exp_samples: []}
      - expr: *firing
        eval_time: 36m
        exp_samples:
          - {labels: '{alertname="TiercelSlowFsync"}', value: 1}

  - name: SlowFsync of the volume
    interval: 1m
    input_series:
      - *up
      - series: tiercel_volume_fsync_seconds_bucket{le="0.25",job="tiercel",instance="a"}
        values: 0+100x20 2050+50x30
      - series: tiercel_volume_fsync_seconds_bucket{le="0.5",job="tiercel",instance="a"}
        values: 0+100x51
      - series: tiercel_volume_fsync_seconds_bucket{le="+Inf",job="tiercel",instance="a"}
        values: 0+100x51
    promql_expr_test:
      - {expr: *firing, eval_time: 28m, exp_samples: []}
      - expr: *firing
        eval_time: 36m
        exp_samples:
          - {labels: '{alertname="TiercelSlowFsync"}', value: 1}

  - name: full in two days, across a change of master
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_used_bytes{disk_type="ssd",job="tiercel",instance="a"}
        values: 0+1x30 stale
      - series: tiercel_cluster_used_bytes{disk_type="ssd",job="tiercel",instance="b"}
        values: _x32 32+1x60
      - series: tiercel_cluster_free_bytes{disk_type="ssd",job="tiercel",instance="a"}
        values: 2880x30 stale
      - series: tiercel_cluster_free_bytes{disk_type="ssd",job="tiercel",instance="b"}
        values: _x32 2880x60
    promql_expr_test:
      - {expr: *firing, eval_time: 55m, exp_samples: []}
      - expr: *firing
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="TiercelFullInThreeDays"}', value: 1}

  - name: full in four days
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_used_bytes{disk_type="ssd",job="tiercel",instance="a"}
        values: 0+1x30 stale
      - series: tiercel_cluster_used_bytes{disk_type="ssd",job="tiercel",instance="b"}
        values: _x32 32+1x60
      - series: tiercel_cluster_free_bytes{disk_type="ssd",job="tiercel",instance="a"}
        values: 5760x30 stale
      - series: tiercel_cluster_free_bytes{disk_type="ssd",job="tiercel",instance="b"}
        values: _x32 5760x60
    promql_expr_test:
      - {expr: *firing, eval_time: 65m, exp_samples: []}

  - name: ActorRestarted
    interval: 1m
    input_series:
      - *up
      - series: tiercel_actor_restarts_total{job="tiercel",instance="a"}
        values: 1x4 2x30
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TiercelActorRestarted"}', value: 1}

  - name: DiskTakesNothing
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_troubled_disks{problem="full",job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelDiskTakesNothing"}', value: 1}

  - name: DiskFailed
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_disks{state="failed",job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelDiskFailed"}', value: 1}

  - name: DiskMissing
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_disks{state="missing",job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelDiskMissing"}', value: 1}

  - name: ScrubOverdue
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_oldest_check_seconds{job="tiercel",instance="a"}
        values: 0+60x80
      - series: tiercel_cluster_scrub_period_seconds{job="tiercel",instance="a"}
        values: 250x80
    promql_expr_test:
      - {expr: *firing, eval_time: 64m, exp_samples: []}
      - expr: *firing
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="TiercelScrubOverdue"}', value: 1}

  - name: NetworkBetweenHosts
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_troubled_host_pairs{problem="cut",job="tiercel",instance="a"}
        values: 0x4 1x30
      - series: tiercel_cluster_troubled_host_pairs{problem="saturated",job="tiercel",instance="a"}
        values: 3x35
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelNetworkBetweenHosts"}', value: 1}

  - name: ReadOnly
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_state{state="read_only",job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: []}
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="TiercelReadOnly"}', value: 1}

  - name: ContentUnreachable
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_troubled_volumes{problem="stranded",job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelContentUnreachable"}', value: 1}

  - name: ContentLost
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_troubled_volumes{problem="lost",job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TiercelContentLost"}', value: 1}

  - name: DamageFound
    interval: 1m
    input_series:
      - *up
      - series: tiercel_volume_checksum_failures_total{job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TiercelDamageFound"}', value: 1}

  - name: DamageFound
    interval: 1m
    input_series:
      - *up
      - series: tiercel_volume_failed_scrubs_total{job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TiercelDamageFound"}', value: 1}

  - name: StormBrake
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_storm_brake_engaged{job="tiercel",instance="a"}
        values: 0x4 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelStormBrake"}', value: 1}

  - name: ArchiveLags
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_archive_lag_seconds{job="tiercel",instance="a"}
        values: 299x4 301x30
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TiercelArchiveLags"}', value: 1}

  - name: BackupOld
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_backup_age_seconds{job="tiercel",instance="a"}
        values: 172740 172800 172860 600
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="TiercelBackupOld"}', value: 1}
      - {expr: *firing, eval_time: 3m, exp_samples: []}

  - name: LinkLags
    interval: 1m
    input_series:
      - *up
      - series: tiercel_link_lag_seconds{link="dr",job="tiercel",instance="a"}
        values: 899x4 901x30
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="TiercelLinkLags"}', value: 1}

  - name: LicenseExpires
    interval: 1m
    input_series:
      - *up
      - series: tiercel_cluster_license_remaining_seconds{job="tiercel",instance="a"}
        values: 2600000x4 2500000x30
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TiercelLicenseExpires"}', value: 1}

  - name: a quota fills; a tenant without one is no alert
    interval: 1m
    input_series:
      - *up
      - series: tiercel_tenant_used_bytes{tenant="x",job="tiercel",instance="a"}
        values: 89x4 91x20
      - series: tiercel_tenant_limit_bytes{tenant="x",job="tiercel",instance="a"}
        values: 100x30
      - series: tiercel_tenant_used_bytes{tenant="y",job="tiercel",instance="a"}
        values: 500x30
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TiercelQuotaNearlyUsed"}', value: 1}

  - name: an expired certificate ends the scrapes, but not its alert
    interval: 1m
    input_series:
      - *up
      - series: tiercel_certificate_remaining_seconds{job="tiercel",instance="a"}
        values: 1900000 1800000 10 stale _x30 9000000
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="TiercelCertificateExpires"}', value: 1}
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TiercelCertificateExpires"}', value: 1}
          - {labels: '{alertname="TiercelCertificateExpiresToday"}', value: 1}
      - {expr: *firing, eval_time: 35m, exp_samples: []}
