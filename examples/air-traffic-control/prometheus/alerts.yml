# Written by `cmsl deploy --write prometheus`.
groups:
  - name: "air-traffic-control"
    rules:
      - alert: CmslNoHosts
        expr: 'absent(up{job="air-traffic-control"})'
        for: 5m
        labels: {severity: critical, program: "air-traffic-control"}
        annotations:
          summary: "Prometheus finds no host, so no other alert can fire"
          runbook_url: "docs/book/src/alerts.md#cmslnohosts"

      - alert: CmslHostDown
        expr: 'up{job="air-traffic-control"} == 0'
        for: 2m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          runbook_url: "docs/book/src/alerts.md#cmslhostdown"

      - alert: CmslToleranceReduced
        expr: 'count by (class) (cmsl_tolerance_now{job="air-traffic-control"} < cmsl_tolerance_declared{job="air-traffic-control"})'
        for: 5m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "{{ $value }} servers of class {{ $labels.class }} survive fewer failures than declared"
          runbook_url: "docs/book/src/alerts.md#cmsltolerancereduced"

      - alert: CmslServerUnavailable
        expr: 'count by (class) (max by (class, server) (cmsl_available{job="air-traffic-control"}) == 0)'
        for: 1m
        labels: {severity: critical, program: "air-traffic-control"}
        annotations:
          summary: "{{ $value }} servers of class {{ $labels.class }} cannot answer calls"
          runbook_url: "docs/book/src/alerts.md#cmslserverunavailable"

      - alert: CmslReplicaDamaged
        expr: 'cmsl_damaged_replicas{job="air-traffic-control"} > 0'
        for: 5m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} damaged replicas"
          runbook_url: "docs/book/src/alerts.md#cmslreplicadamaged"

      - alert: CmslReplicaBehind
        expr: 'max by (instance) (cmsl_behind_commands{job="air-traffic-control"}) > 10000'
        for: 5m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "a replica on {{ $labels.instance }} is {{ $value }} commands behind"
          runbook_url: "docs/book/src/alerts.md#cmslreplicabehind"

      - alert: CmslDiskLow
        expr: 'cmsl_disk_free_bytes{job="air-traffic-control"} < cmsl_disk_reserve_bytes{job="air-traffic-control"} + cmsl_disk_total_bytes{job="air-traffic-control"} / 10'
        for: 5m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B of free disk space"
          runbook_url: "docs/book/src/alerts.md#cmsldisklow"

      - alert: CmslDiskSlow
        expr: 'histogram_quantile(0.99, sum by (instance, le) (rate(cmsl_write_seconds_bucket{job="air-traffic-control"}[5m]))) > 0.5'
        for: 5m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "writes on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          runbook_url: "docs/book/src/alerts.md#cmsldiskslow"

      - alert: CmslMemoryLow
        expr: 'cmsl_memory_pressure{job="air-traffic-control"} > 0'
        for: 1m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "{{ $labels.instance }} is low on memory, and its servers will stop growing"
          runbook_url: "docs/book/src/alerts.md#cmslmemorylow"

      - alert: CmslServerBlocked
        expr: 'count by (class) (max by (class, server) (cmsl_blocked{job="air-traffic-control"}) == 1)'
        for: 1m
        labels: {severity: critical, program: "air-traffic-control"}
        annotations:
          summary: "a method blocks {{ $value }} servers of class {{ $labels.class }}"
          runbook_url: "docs/book/src/alerts.md#cmslserverblocked"

      - alert: CmslLocksOverdue
        expr: 'count by (class) (max by (class, server) (cmsl_locks_overdue{job="air-traffic-control"} and cmsl_available{job="air-traffic-control"} == 1) == 1)'
        for: 1m
        labels: {severity: critical, program: "air-traffic-control"}
        annotations:
          summary: "atomic blocks keep locks in {{ $value }} servers of class {{ $labels.class }}"
          runbook_url: "docs/book/src/alerts.md#cmsllocksoverdue"

      - alert: CmslMigrationFailed
        expr: 'count by (class) (max by (class, server) (cmsl_migration_failed{job="air-traffic-control"} and cmsl_available{job="air-traffic-control"} == 1) == 1)'
        for: 1m
        labels: {severity: critical, program: "air-traffic-control"}
        annotations:
          summary: "the migration of {{ $value }} servers of class {{ $labels.class }} has failed"
          runbook_url: "docs/book/src/alerts.md#cmslmigrationfailed"

      - alert: CmslTimersFailing
        expr: 'count by (class) (max by (class, server) (cmsl_timers_unhealthy{job="air-traffic-control"} and cmsl_available{job="air-traffic-control"} == 1) == 1)'
        for: 1m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "{{ $value }} servers of class {{ $labels.class }} have timers that fail or cannot run"
          runbook_url: "docs/book/src/alerts.md#cmsltimersfailing"

      - alert: CmslGatewayDown
        expr: 'cmsl_gateway_up{job="air-traffic-control"} == 0'
        for: 1m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "the gateway of {{ $labels.instance }} does not listen"
          runbook_url: "docs/book/src/alerts.md#cmslgatewaydown"

      - alert: CmslGatewayErrors
        expr: 'sum(rate(cmsl_gateway_responses_total{job="air-traffic-control",status=~"5.."}[5m])) / sum(rate(cmsl_gateway_responses_total{job="air-traffic-control"}[5m])) > 0.05'
        for: 5m
        labels: {severity: critical, program: "air-traffic-control"}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the HTTP requests fail"
          runbook_url: "docs/book/src/alerts.md#cmslgatewayerrors"

      - alert: CmslCertificateExpires
        expr: 'cmsl_gateway_certificate_expiry_timestamp_seconds{job="air-traffic-control"} - time() < 14 * 86400'
        for: 5m
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "the certificate of {{ $labels.instance }} has {{ $value | humanizeDuration }} left"
          runbook_url: "docs/book/src/alerts.md#cmslcertificateexpires"

      - alert: CmslBackupOld
        expr: 'time() - max(cmsl_last_backup_timestamp_seconds{job="air-traffic-control"}) > 26 * 3600'
        for: 1h
        labels: {severity: warning, program: "air-traffic-control"}
        annotations:
          summary: "there has been no backup for more than a day"
          runbook_url: "docs/book/src/alerts.md#cmslbackupold"
