# Scrapes the host metrics that `cmsl deploy … --metrics 0.0.0.0:4001` exposes.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: air-traffic-control
    static_configs:
      - targets: [h1:4001, h2:4001, h3:4001]
