# Conditions that need an operator's attention. The durations allow for a restart or an upgrade.
groups:
  - name: cmsl
    rules:
      - alert: HostDown
        expr: up{job="air-traffic-control"} == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} is not responding: start it or replace it"

      - alert: ToleranceLost
        expr: cmsl_tolerance_now < cmsl_tolerance_declared
        for: 5m
        annotations:
          summary: "{{ $labels.class }} {{ $labels.name }} can survive {{ $value }} more failures, fewer than declared"

      - alert: NoLeader
        expr: sum without (instance) (cmsl_leads) == 0
        for: 30s
        annotations:
          summary: "{{ $labels.class }} {{ $labels.name }} has no leader: calls to it are blocked"

      - alert: ReplicaBehind
        expr: cmsl_behind_commands > 10000
        for: 5m
        annotations:
          summary: "the replica of {{ $labels.class }} on {{ $labels.instance }} is {{ $value }} commands behind"

      - alert: SlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(cmsl_write_seconds_bucket[5m]))) > 0.5
        for: 5m
        annotations:
          summary: "writes on {{ $labels.instance }} take {{ $value }} s, which delays calls"

      - alert: DataGrows
        expr: cmsl_data_bytes > 50e9
        annotations:
          summary: "the data folder of {{ $labels.instance }} uses {{ $value | humanize1024 }}B"

      - alert: MemoryLow
        expr: cmsl_memory_pressure > 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} is low on memory: its servers will stop growing"
