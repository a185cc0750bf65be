# Copied from deploy/alerts.yaml by npm run reference, for templates/prometheus-rule.yaml.
# Prometheus alerting rules for servers scraped in a job named kvraft. Each description says what to do.
groups:
  - name: kvraft
    rules:
      - alert: KvraftServerDown
        expr: up{job="kvraft"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is down'
          description: >-
            Check the last line of the server's log for the reason that it exited, then restart it. The cluster
            stays available as long as a majority of its servers is running.

      - alert: KvraftNoLeader
        expr: sum(kvraft_is_leader{job="kvraft"}) == 0 or sum(up{job="kvraft"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader, so reads and writes fail
          description: >-
            Run `kvraft status`. Start the servers that are down until a majority is running. If a majority is
            already running, check that the servers can reach each other's LogPorts.

      - alert: KvraftServerAlone
        expr: kvraft_has_leader{job="kvraft"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has no contact with a leader'
          description: >-
            Run `kvraft status` to see what the server is waiting for. Check that it can reach the LogPorts of the
            other servers.

      - alert: KvraftServerWithoutData
        expr: kvraft_commit_index{job="kvraft"} == 0 and on (job) kvraft_is_leader{job="kvraft"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has no data and cannot vote'
          description: >-
            Check that the right disk is mounted. If the data is lost, restart the server with `--rebuild`. A new or
            rebuilt server is in this state until it has received the data.

      - alert: KvraftRestoreIncomplete
        expr: max(kvraft_restoring{job="kvraft"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A backup is only partly restored, so the cluster refuses reads and writes
          description: >-
            If `kvraft restore` is no longer running, run it again to resume, or run `kvraft restore --discard`.

      - alert: KvraftEtcdAlarm
        expr: max(kvraft_etcd_alarms{job="kvraft"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster refuses writes because of an etcd alarm
          description: >-
            Find out why an administrator has activated it, then clear it with `etcdctl alarm disarm`.

      - alert: KvraftTakesNoChanges
        expr: kvraft_takes_changes{job="kvraft"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is full or not writable
          description: >-
            `kvraft status` shows the cause and the next step. Do not delete anything in the data directory.

      - alert: KvraftDiskSpaceLow
        expr: kvraft_disk_space_low{job="kvraft"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is low on space
          description: >-
            Add disk space, or delete keys if `kvraft status` suggests that. When a
            majority of the servers lacks space, the cluster compacts its history, and then refuses new data.

      - alert: KvraftRefusesNewData
        expr: max(kvraft_refuses_new_data{job="kvraft"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster refuses writes that add data, because its disks are nearly full
          description: >-
            `kvraft status` shows which servers lack space, and whether deleting keys can help. Otherwise add disk
            space. Writes resume automatically.

      - alert: KvraftFollowerBehind
        expr: >-
          kvraft_follower_lag_seconds{job="kvraft"} > 0 and kvraft_follower_unhealthy{job="kvraft"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Server {{ $labels.server }} does not keep up with the leader
          description: >-
            Run `kvraft status` to see whether the server is running. If it is, compare its disk and network
            performance with the other servers. Do not restart another server until this one has caught up.

      - alert: KvraftManyElections
        expr: changes(kvraft_term{job="kvraft"}[10m]) > 3
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} saw {{ $value }} elections in ten minutes'
          description: >-
            Check the log sync latency and the CPU usage of the machines. If neither can be improved, raise
            `electionTimeoutMs`.

      - alert: KvraftSlowDisk
        expr: >-
          histogram_quantile(0.99, rate(kvraft_log_sync_duration_seconds_bucket{job="kvraft"}[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Log syncs on {{ $labels.instance }} take {{ $value | humanizeDuration }} (p99)
          description: >-
            Find out which other programs write to this disk, and move them or the server. Every write waits for the
            disks of a majority of the servers.

      # The window is shorter than `for`, so that the failures of one election do not fire this rule or the next.
      - alert: KvraftWritesFail
        expr: rate(kvraft_proposals_failed_total{job="kvraft"}[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Writes are failing on {{ $labels.instance }}
          description: >-
            Run `kvraft status` and check the server's log for warnings. Writes fail while the cluster has no leader
            or its disks are full.

      - alert: KvraftReadsFail
        expr: rate(kvraft_reads_failed_total{job="kvraft"}[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Reads are failing on {{ $labels.instance }}
          description: >-
            Run `kvraft status`. A server that cannot reach the leader cannot serve linearizable reads, so check its
            network.

      - alert: KvraftServerBusy
        expr: rate(kvraft_event_loop_busy_seconds_total{job="kvraft"}[5m]) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The event loop of {{ $labels.instance }} is over 90% busy
          description: >-
            Find the clients that cause the load with `kvraft top`, and reduce or batch their requests. A faster CPU
            helps; adding servers does not.

      - alert: KvraftDataDamaged
        expr: kvraft_damaged{job="kvraft"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The data of {{ $labels.instance }} is damaged, and it cannot repair itself
          description: >-
            Run kvraft status to see what the repair is waiting for. Take a backup before you restart the server,
            because it may not start again.

      - alert: KvraftStatesDiffer
        expr: kvraft_state_disputed{job="kvraft"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The state of {{ $labels.instance }} differs from that of another server
          description: >-
            No majority shows which state is correct. Start the servers that are down, so that they can decide.

      - alert: KvraftDataRepaired
        expr: time() - kvraft_repair_timestamp_seconds{job="kvraft"} < 86400
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The damaged data of {{ $labels.instance }} was replaced with a copy from the others
          description: >-
            Check the disk and the memory of this machine. repairs.json in its data directory describes the damage.

      - alert: KvraftClockSkew
        expr: kvraft_clock_skew_seconds{job="kvraft"} > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off the cluster's clock
          description: >-
            Synchronize the clocks of all servers, for example with NTP. If a majority of them are wrong, Redis keys
            can expire at the wrong time.

      # Remove this rule if you do not use `kvraft backup`, or raise the threshold if a cron job backs up less than daily.
      - alert: KvraftBackupOld
        expr: >-
          time() - max(kvraft_backup_timestamp_seconds{job="kvraft"}) > 26 * 3600
          unless max(kvraft_backup_due_timestamp_seconds{job="kvraft"}) > 0
        labels: { severity: warning }
        annotations:
          summary: The last backup is {{ $value | humanizeDuration }} old
          description: >-
            Check the log of the job that runs `kvraft backup` for the reason, then run the command manually.

      - alert: KvraftBackupOverdue
        expr: time() - max(kvraft_backup_due_timestamp_seconds{job="kvraft"} > 0) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The scheduled backup is {{ $value | humanizeDuration }} overdue
          description: >-
            Check that `kvraft backup --every` is running, and read its log. If it has been retired, run `kvraft
            backup discontinue`.

      - alert: KvraftBackupLagging
        expr: min(kvraft_backup_lag_seconds{job="kvraft"} > 0) > 120
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The continuous backup is {{ $value | humanizeDuration }} behind
          description: >-
            Newer writes cannot be restored. Check that `kvraft backup --continuous` is running, and read its log.
            If it has been retired, run `kvraft backup discontinue`.

      - alert: KvraftQuotaNearlyUsed
        expr: >-
          max by (prefix) (kvraft_quota_keys{job="kvraft"} - kvraft_quota_evictable_keys or kvraft_quota_keys{job="kvraft"})
          / max by (prefix) (kvraft_quota_keys_max{job="kvraft"}) > 0.9
          or max by (prefix) (kvraft_quota_bytes{job="kvraft"} - kvraft_quota_evictable_bytes or kvraft_quota_bytes{job="kvraft"})
          / max by (prefix) (kvraft_quota_bytes_max{job="kvraft"}) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The quota for the prefix "{{ $labels.prefix }}" is over 90% used
          description: >-
            Writes under this prefix will soon fail with QUOTA_EXCEEDED. `kvraft du` shows what uses it. Delete
            unneeded keys, or raise the limits with `kvraft quota set`.

      - alert: KvraftRequestsRefused
        expr: sum by (limit) (increase(kvraft_limit_refusals_total{job="kvraft"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Requests are refused because of the limit {{ $labels.limit }}
          description: >-
            Client libraries often hide this error. `kvraft top` names the client, and `kvraft status` the setting to
            change. The server's log has the command, the key and the user.

      - alert: KvraftCertificateExpires
        expr: kvraft_certificate_expiry_timestamp_seconds{job="kvraft"} - time() < 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: >-
            Replace the certificate and key files, or run kvraft cert renew. The servers need no restart.

      - alert: KvraftAuthorityExpires
        expr: min(kvraft_ca_expiry_timestamp_seconds{job="kvraft"}) - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of the CA expires in {{ $value | humanizeDuration }}
          description: >-
            Add a new CA to `tls.ca` on all servers and clients, then replace their certificates.

      - alert: KvraftUpgradeUnfinished
        expr: max(kvraft_upgrade_pending{job="kvraft"}) == 1
        for: 2d
        labels: { severity: warning }
        annotations:
          summary: An upgrade has been unfinished for two days
          description: >-
            `kvraft status` shows what it is waiting for. Upgrade all servers, then run `kvraft upgrade --finish`.

  # Every problem that `kvraft status` lists. While there is a leader, only its view counts, because a server that is
  # cut off sees all others as down.
  - name: kvraft-problems
    rules:
      - alert: KvraftCriticalProblem
        expr: >-
          max by (code, server) (kvraft_problem{job="kvraft",severity="critical"}
          unless on (instance) (kvraft_is_leader{job="kvraft"} == 0 and on (job) kvraft_is_leader{job="kvraft"} == 1))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.code }}{{ with $labels.server }} on server {{ . }}{{ end }}'
          description: Run `kvraft status` as an administrator, or open the console, for the cause and the next step.

      - alert: KvraftProblem
        expr: >-
          max by (code, server) (kvraft_problem{job="kvraft",severity="warning"}
          unless on (instance) (kvraft_is_leader{job="kvraft"} == 0 and on (job) kvraft_is_leader{job="kvraft"} == 1))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.code }}{{ with $labels.server }} on server {{ . }}{{ end }}'
          description: Run `kvraft status` as an administrator, or open the console, for the cause and the next step.

      - alert: KvraftNotice
        expr: >-
          max by (code, server) (kvraft_problem{job="kvraft",severity="notice"}
          unless on (instance) (kvraft_is_leader{job="kvraft"} == 0 and on (job) kvraft_is_leader{job="kvraft"} == 1))
        for: 30m
        labels: { severity: info }
        annotations:
          summary: '{{ $labels.code }}{{ with $labels.server }} on server {{ . }}{{ end }}'
          description: Run `kvraft status` as an administrator, or open the console, for the cause and the next step.

  - name: kvraft-redis
    rules:
      # Clients expect NOSCRIPT and BUSYGROUP when they load a script or create a consumer group.
      - alert: KvraftRedisErrors
        expr: >-
          sum(rate(kvraft_redis_errors_total{job="kvraft",code!~"NOSCRIPT|BUSYGROUP"}[5m]))
          / sum(rate(kvraft_redis_commands_total{job="kvraft"}[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the Redis commands fail'
          description: >-
            `INFO errorstats` shows the error codes, and `INFO commandstats` the commands that fail. `kvraft status`
            lists refusals because of a limit.

      - alert: KvraftRedisSlow
        expr: >-
          histogram_quantile(0.99,
          rate(kvraft_redis_command_duration_seconds_bucket{job="kvraft",kind="other"}[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Redis commands on {{ $labels.instance }} take {{ $value | humanizeDuration }} (p99)
          description: >-
            `kvraft slow-requests` names the commands, keys and clients, and shows where they spent their time.

      - alert: KvraftRedisScriptsSlow
        expr: >-
          histogram_quantile(0.99,
          rate(kvraft_redis_command_duration_seconds_bucket{job="kvraft",kind="script"}[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Redis scripts on {{ $labels.instance }} take {{ $value | humanizeDuration }} (p99)
          description: >-
            A script that writes delays all other writes on every server. `kvraft slow-requests` names the scripts
            and clients.

      - alert: KvraftRedisConnectionsRefused
        expr: increase(kvraft_redis_rejected_connections_total{job="kvraft"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses Redis connections'
          description: >-
            The server has reached its connection limit. `CLIENT LIST` shows who is connected, and the server's log
            the setting to change.

      # Needs the parameter `queue` in the scrape configuration. Adjust the threshold to your queues.
      - alert: KvraftRedisQueueGrows
        expr: >-
          max by (queue) (kvraft_redis_queue_length{job="kvraft"}) > 1000
          and max by (queue) (delta(kvraft_redis_queue_length{job="kvraft"}[15m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The queue {{ $labels.queue }} has {{ $value }} elements and keeps growing
          description: >-
            Check that its workers are running, and add more if they are busy.

      - alert: KvraftRedisImportUnfinished
        expr: max(kvraft_redis_imported_databases{job="kvraft"}) > 0
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: An import from Redis has kept databases read-only for a day
          description: >-
            Complete `kvraft import redis --follow`, running it again if it has stopped, or end it with `--detach`.
