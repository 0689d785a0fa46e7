# Alert rules for Prometheus. Add this file to rule_files, and fit the limits to your service.
#
# Several services may share a job, such as staging and production. So these rules drop only
# the labels of a process, and keep all others: each service has alerts of its own.
#
# The processes of a service report the same count of held messages and the same outbox. So
# these rules take the maximum, not the sum.
groups:
  - name: yekbar
    rules:
      - alert: YekbarWorkerUnhealthy
        expr: yekbar_worker_healthy < 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A worker of {{ $labels.messaging_consumer_group_name }} is unhealthy."
          description: "The log of {{ $labels.instance }} says why. Also run: yekbar doctor"

      # If this fires after a rollout, it shows a label that has changed. Add that to the list.
      - alert: YekbarNoWorker
        expr: >-
          max without (instance, exported_instance, service_instance_id, host, hostname, host_name, container_id, task_id,
          pod, pod_name, pod_ip, kubernetes_pod_name, k8s_pod_name, k8s_pod_uid, node, kubernetes_node, k8s_node_name, zone,
          pod_template_hash, pod_template_generation, rollouts_pod_template_hash, controller_revision_hash,
          statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, version, service_version,
          app_kubernetes_io_version, service_istio_io_canonical_revision, chart, helm_sh_chart, otel_scope_version)
          (0 * yekbar_worker_healthy + 1 or 0 * last_over_time(yekbar_worker_healthy[1d])) < 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No worker of {{ $labels.messaging_consumer_group_name }} reports, although one did within the last day."
          description: "Read the last log of its process. Also run: yekbar status"

      - alert: YekbarMessagesLost
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_open_losses) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The broker has lost messages of {{ $labels.messaging_consumer_group_name }}."
          description: "For the offsets, and the command that ends this alert, run: yekbar status"

      - alert: YekbarDeadMessages
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_held_messages{yekbar_state="dead", yekbar_reason!="unknown"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.messaging_consumer_group_name }} has dead messages: {{ $value }} with the reason {{ $labels.yekbar_reason }}."
          description: "Run: yekbar dead causes"

      - alert: YekbarUnknownEffects
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_held_messages{yekbar_reason="unknown"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Calls of {{ $labels.messaging_consumer_group_name }} may have been made, and wait for a person: {{ $value }}."
          description: "Run: yekbar effects list"

      - alert: YekbarParkedTooLong
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_parked_age_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message of {{ $labels.messaging_consumer_group_name }} has been parked for {{ $value | humanizeDuration }}."
          description: "Run: yekbar parked list"

      # Messages wait, attempts have failed repeatedly, and none succeeds. A destination can ask
      # for 15 minutes between two attempts. The parked age is no help: each attempt resets it.
      - alert: YekbarNoProgress
        expr: >-
          max without (instance, pod, node, pod_template_hash, yekbar_state, yekbar_reason) (yekbar_held_messages{yekbar_reason="delayed"}) > 0
          and sum without (instance, pod, node, pod_template_hash, yekbar_outcome) (changes(yekbar_worker_messages_total{yekbar_outcome="failed"}[35m])) > 1
          unless sum without (instance, pod, node, pod_template_hash, yekbar_outcome) (increase(yekbar_worker_messages_total{yekbar_outcome="applied"}[3m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Attempts of {{ $labels.messaging_consumer_group_name }} fail, and none has succeeded for ten minutes."
          description: "Run: yekbar status"

      # The lag is that of the last delivery, so it counts only while deliveries come.
      - alert: YekbarConsumerLag
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_worker_lag_seconds and changes(yekbar_worker_lag_seconds[5m]) != 0) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Messages wait {{ $value | humanizeDuration }} for {{ $labels.messaging_consumer_group_name }}."
          description: "Look for slow or failing transactions, or start more workers."

      - alert: YekbarClaimsPileUp
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_prune_behind_seconds) > 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Claims of {{ $labels.messaging_consumer_group_name }} expire faster than they are deleted."
          description: "Run: yekbar doctor"

      - alert: YekbarOutboxStuck
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_outbox_age_seconds) > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A message has waited in the outbox for {{ $value | humanizeDuration }}."
          description: "Check that a relay runs and reaches its broker. Run: yekbar outbox stats"

      - alert: YekbarOutboxDeadMessages
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_outbox_messages{yekbar_state="dead"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The outbox has dead messages: {{ $value }}."
          description: "Run: yekbar outbox list"

      - alert: YekbarOutboxUnreadable
        expr: yekbar_outbox_readable < 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't read the outbox. If no process can, its other alerts can't fire."
          description: "Run: yekbar doctor"
