# Alerts for Prometheus: name this file under rule_files. docs/runbook.md has an entry for each.
groups:
  - name: fencepost
    rules:
      - alert: FencepostDown
        # Any target that was a Fencepost within the last day, whatever its job is called.
        expr: up == 0 and on (job, instance) last_over_time(fencepost_build_info[1d])
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Fencepost at {{ $labels.instance }} does not answer scrapes"
          description: Check that the process runs, and read its log. Its other alerts cannot fire meanwhile.
          runbook: docs/runbook.md#fencepostdown

      - alert: FencepostNoPrimary
        expr: fencepost_shard_primary_missing == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Shard {{ $labels.shard }} has no primary at {{ $labels.instance }}"
          description: "Writes wait or fail. Run: fencepost explain {{ $labels.shard }}"
          runbook: docs/runbook.md#fencepostnoprimary

      - alert: FencepostWritesHeld
        expr: fencepost_shard_writes_held == 1
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: "Writes to shard {{ $labels.shard }} wait for a choice between {{ $labels.old_primary }} and {{ $labels.candidate }}"
          description: >-
            To keep {{ $labels.candidate }}, run ACCEPT {{ $labels.shard }} on the console.
            To keep the old primary {{ $labels.old_primary }}, first bring it back if it is down.
            Once it is writable, run FORGET {{ $labels.shard }} if {{ $labels.candidate }} was promoted by mistake.
            Either choice gives up what only the other server has, so save its data.
            SHOW SHARDS at {{ $labels.instance }} has the exact hint.
          runbook: docs/runbook.md#fencepostwritesheld

      - alert: FencepostTwoWriters
        expr: fencepost_shard_writable_servers > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} servers of shard {{ $labels.shard }} are writable"
          description: "Fencepost writes to at most one; other clients can write to any. Stop the wrong one, and save its data before you rewind it. Run: fencepost explain {{ $labels.shard }}"
          runbook: docs/runbook.md#fenceposttwowriters

      - alert: FencepostCommitsLost
        expr: increase(fencepost_shard_lost_wal_bytes_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A failover of shard {{ $labels.shard }} may have lost acknowledged commits"
          description: "Copy the old primary's data before it is rewound. SHOW ELECTIONS at {{ $labels.instance }} says how much WAL is missing, and since when."
          runbook: docs/runbook.md#fencepostcommitslost

      - alert: FencepostStandbyLeftBehind
        expr: fencepost_host_left_behind == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Standby {{ $labels.host }} does not follow the primary of {{ $labels.shard }}"
          description: "It gets no reads. Run: fencepost explain {{ $labels.shard }}"
          runbook: docs/runbook.md#fencepoststandbyleftbehind

      - alert: FencepostStandbyLags
        expr: fencepost_host_lag_seconds > 30 unless fencepost_host_left_behind == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Standby {{ $labels.host }} of {{ $labels.shard }} is {{ $value | humanizeDuration }} behind the primary"
          description: It serves old data unless max_lag_time is set. Read its log, and pg_stat_replication on the primary.
          runbook: docs/runbook.md#fencepoststandbylags

      - alert: FencepostLongDoubt
        expr: fencepost_shard_doubt == 1 and fencepost_shard_primary_missing == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been unable to confirm the primary of {{ $labels.shard }} for a minute"
          description: "The primary is slow or unreachable, or it rejects the monitor's login. Run: fencepost explain {{ $labels.shard }}"
          runbook: docs/runbook.md#fencepostlongdoubt

      - alert: FencepostClientsWait
        expr: fencepost_pool_max_wait_seconds > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A client of {{ $labels.database }}/{{ $labels.user }} has waited {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          description: The pool is full or paused, or its server is unreachable. Run fencepost top.
          runbook: docs/runbook.md#fencepostclientswait

      - alert: FencepostPoolSaturated
        expr: >-
          sum without (state) (fencepost_pool_servers{state="leased"}) >= fencepost_pool_size
          and fencepost_pool_clients_waiting > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.database }}/{{ $labels.user }} at {{ $labels.instance }} is full and has a queue"
          description: Look for long transactions and pinned clients in fencepost top before you raise pool_size.
          runbook: docs/runbook.md#fencepostpoolsaturated

      - alert: FencepostClientLimitNear
        expr: fencepost_clients / fencepost_max_client_conn > 0.9
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of max_client_conn"
          description: Fencepost refuses clients at the limit. Raise it, or find the application that leaks connections.
          runbook: docs/runbook.md#fencepostclientlimitnear

      - alert: FencepostFleetSplit
        expr: fencepost_fleet_missing_members > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no contact with {{ $value }} of its fleet's members"
          description: A member that is cut off can miss a promotion. SHOW FLEET names the missing members. DISMISS those that are stopped for good.
          runbook: docs/runbook.md#fencepostfleetsplit

      - alert: FencepostWriteSettingsDiffer
        expr: fencepost_fleet_differing_settings{risk="data"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The members of the fleet of {{ $labels.instance }} differ in a setting that decides where writes go"
          description: "Put off switchovers until they agree. To see the setting and the members, run: fencepost explain"
          runbook: docs/runbook.md#fencepostwritesettingsdiffer

      - alert: FencepostSettingsDiffer
        expr: fencepost_fleet_differing_settings{risk="behaviour"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The members of the fleet of {{ $labels.instance }} treat clients differently"
          description: "To see the setting and the members, run: fencepost explain"
          runbook: docs/runbook.md#fencepostsettingsdiffer

      - alert: FencepostCannotJoin
        expr: fencepost_fleet_refused_peers > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} and another process differ in the fleet's secret_key or name"
          description: "They do not hear of each other's failovers. To see the other's address, run: fencepost explain"
          runbook: docs/runbook.md#fencepostcannotjoin

      - alert: FencepostInternalError
        expr: increase(fencepost_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has survived an internal error"
          description: Search its log for "panic recovered", and report a bug with that line.
          runbook: docs/runbook.md#fencepostinternalerror

      - alert: FencepostCertificateExpires
        expr: fencepost_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The certificate that {{ $labels.instance }} shows to {{ $labels.with }} has {{ $value | humanizeDuration }} left"
          description: Replace its files. Fencepost reads them within five seconds.
          runbook: docs/runbook.md#fencepostcertificateexpires
