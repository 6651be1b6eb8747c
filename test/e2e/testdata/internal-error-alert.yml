rule_files: [../../../packaging/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: fencepost_panics_total, values: 0 0 0 1 1}
    promql_expr_test:
      - {eval_time: 2m, expr: ALERTS, exp_samples: []}
      - eval_time: 4m
        expr: count(ALERTS{alertname="FencepostInternalError", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
