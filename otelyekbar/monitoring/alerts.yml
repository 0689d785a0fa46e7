# Alert rules for Prometheus. Add this file to rule_files, and fit the limits to your service.
#
# critical: work stands still, or money is in doubt; wake a person. warning: it can wait for the
# morning. docs/production/alerts.md leads from each alert to its runbook.
#
# Several services may share a job, such as staging and production. So these rules drop only
# the labels of a process, and keep all others: each service has alerts of its own.
#
# The processes of a service report the same count of held messages and the same outbox. So
# these rules take the maximum, not the sum.
groups:
  - name: yekbar
    rules:
      # This includes a consumer that has paused itself, because every message fails.
      - alert: YekbarWorkerUnhealthy
        expr: >-
          yekbar_worker_healthy < 1
          unless ignoring (yekbar_cause) yekbar_worker_paused{yekbar_cause="person"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A worker of {{ $labels.messaging_consumer_group_name }} is unhealthy."
          description: "The log of {{ $labels.instance }} says why. Also run: yekbar doctor"

      # Each process of the last day counts as 1 if it has taken the consumer's name over, if its
      # worker runs, or if it scales to zero. Earlier releases report only yekbar_worker_healthy.
      # If this fires after a rollout, it shows a label that has changed. Add that to the list.
      - alert: YekbarNoWorker
        expr: >-
          max without (instance, exported_instance, service_instance_id, host, hostname, host_name, container_id, task_id,
          pod, pod_name, pod_ip, kubernetes_pod_name, k8s_pod_name, k8s_pod_uid, node, kubernetes_node, k8s_node_name, zone,
          pod_template_hash, pod_template_generation, rollouts_pod_template_hash, controller_revision_hash,
          statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, version, service_version,
          app_kubernetes_io_version, service_istio_io_canonical_revision, chart, helm_sh_chart, otel_scope_version)
          (max without (yekbar_former_name) (label_replace(yekbar_worker_renamed,
          "messaging_consumer_group_name", "$1", "yekbar_former_name", "(.+)"))
          or yekbar_worker_running or 0 * yekbar_worker_healthy + 1
          or last_over_time(yekbar_worker_scales_to_zero[1d]) or 0 * last_over_time(yekbar_worker_healthy[1d])) < 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No worker of {{ $labels.messaging_consumer_group_name }} runs, although one reported within the last day."
          description: "Read the last log of its process: a start that is refused says why. Also run: yekbar doctor"

      - alert: YekbarPausedAfterRestore
        expr: max without (instance, pod, node, pod_template_hash, yekbar_cause) (yekbar_worker_paused{yekbar_cause="restore"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Yekbar has paused {{ $labels.messaging_consumer_group_name }}, because the database has lost claims, or was loaded from a dump. It makes no calls until a person acts."
          description: "Calls could be made twice. For the way out, run: yekbar doctor"

      - alert: YekbarDatabaseRestored
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_database_restored) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The database has lost claims, as after a restore or a failover."
          description: "For the way out, run: yekbar doctor"

      - alert: YekbarRecoveryUnfinished
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_recovery_age_seconds) > 3600
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A recovery began {{ $value | humanizeDuration }} ago, and is not finished. Effects wait for it."
          description: "For the next step, run: yekbar status"

      - alert: YekbarFormerNameRuns
        expr: yekbar_worker_paused{yekbar_cause="rename"} > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Yekbar has paused a worker of {{ $labels.messaging_consumer_group_name }}, because the consumer has another name now."
          description: "Stop {{ $labels.instance }}, or give it the release with the new name."

      # A planned pause wakes nobody, and silences the rules about its consequences. This is its reminder.
      - alert: YekbarPaused
        expr: max without (instance, pod, node, pod_template_hash, yekbar_cause) (yekbar_worker_paused{yekbar_cause=~"person|recovery"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A person has paused {{ $labels.messaging_consumer_group_name }}, and its messages wait."
          description: "For the reason, and the command that ends the pause, run: yekbar doctor"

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
        expr: >-
          max without (instance, pod, node, pod_template_hash) (yekbar_parked_age_seconds) > 3600
          unless max without (instance, pod, node, pod_template_hash, yekbar_cause) (yekbar_worker_paused{yekbar_cause!="failures"}) > 0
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
          unless max without (instance, pod, node, pod_template_hash, yekbar_cause) (yekbar_worker_paused{yekbar_cause!="failures"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Attempts of {{ $labels.messaging_consumer_group_name }} fail, and none has succeeded for ten minutes."
          description: "Run: yekbar status"

      # The lag is that of the last delivery, so it counts only while deliveries come.
      - alert: YekbarConsumerLag
        expr: >-
          max without (instance, pod, node, pod_template_hash) (yekbar_worker_lag_seconds and changes(yekbar_worker_lag_seconds[5m]) != 0) > 300
          unless max without (instance, pod, node, pod_template_hash, yekbar_cause) (yekbar_worker_paused{yekbar_cause!="failures"}) > 0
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

      # Such messages never die, and while others succeed, their worker is healthy.
      - alert: YekbarDatabaseDoesNotFit
        expr: sum without (instance, pod, node, pod_template_hash) (increase(messaging_process_duration_seconds_count{error_type="environment"}[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.messaging_consumer_group_name }} keep failing, because a table, a partition or a right is missing."
          description: "Run: yekbar doctor"

      - alert: YekbarSlowTenants
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_worker_slow_tenants) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Messages of some tenants hang in {{ $labels.messaging_consumer_group_name }}. Slow tenants: {{ $value }}."
          description: "For their names, run: yekbar status"

      - alert: YekbarSettingChanged
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_changed_settings) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A consumer's setting has changed in a way that can double work."
          description: "For the setting, and the command that confirms it, run: yekbar doctor"

      - alert: YekbarWarnings
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_worker_warnings or yekbar_reported_warnings) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A part of the service warns of a mistake that can lose or double work."
          description: "For each warning and its repair, run: yekbar doctor"

      - alert: YekbarAlarmsUnreadable
        expr: yekbar_database_readable < 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't read the alarms in the database, such as that of a restore."
          description: "With the service's database user, run: yekbar doctor"

      - alert: YekbarOutboxStuck
        expr: >-
          max without (instance, pod, node, pod_template_hash) (yekbar_outbox_age_seconds) > 60
          unless max without (instance, pod, node, pod_template_hash) (yekbar_outbox_paused) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A message has waited in the outbox for {{ $value | humanizeDuration }}."
          description: "Check that a relay runs and reaches its broker. Run: yekbar outbox stats"

      - alert: YekbarOutboxPaused
        expr: max without (instance, pod, node, pod_template_hash) (yekbar_outbox_paused) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A person has paused the relays, so the outbox is not sent."
          description: "For the reason, and the command that ends the pause, run: yekbar status"

      - alert: YekbarRelayUnhealthy
        expr: >-
          max without (instance, pod, node, pod_template_hash) (yekbar_unhealthy_relays) > 0
          unless max without (instance, pod, node, pod_template_hash) (yekbar_outbox_paused) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A relay of the outbox is unhealthy."
          description: "For its host and its problem, run: yekbar doctor"

      # A message that waits for its next attempt is not due, so it doesn't count for the outbox's age.
      - alert: YekbarOutboxNoProgress
        expr: >-
          sum without (instance, pod, node, pod_template_hash, error_type) (increase(messaging_client_sent_messages_total{error_type!=""}[10m])) > 0
          unless sum without (instance, pod, node, pod_template_hash) (increase(messaging_client_sent_messages_total{error_type=""}[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Messages of one topic keep failing in the outbox, and none is sent."
          description: "Run: yekbar outbox list"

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

  # A service at zero reports nothing, so KEDA tells whether work waits: see docs/production/scale-to-zero.md. These
  # rules see each ScaledObject that has a trigger named yekbar. Prometheus may have renamed
  # KEDA's label namespace to exported_namespace.
  - name: yekbar-scaling
    rules:
      - alert: YekbarNotStarted
        expr: >-
          max by (namespace, scaledObject) (label_replace(keda_scaler_active
          and on (namespace, exported_namespace, scaledObject) keda_scaler_active{scaler="yekbar"},
          "namespace", "$1", "exported_namespace", "(.+)")) > 0
          unless on (namespace, scaledObject) yekbar_worker_running > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Work waits for {{ $labels.scaledObject }}, but no worker runs."
          description: "Read the events and the last log of its pods. If they run, give their metrics the label scaledObject. Also run: yekbar doctor"

      # A trigger keeps failing, or KEDA has stopped reporting. If KEDA loses the database, it counts errors only for
      # the whole ScaledObject. If it has never connected, it counts none, and reports only that the object isn't paused.
      - alert: YekbarScalerFails
        expr: >-
          max by (namespace, scaledObject) (label_replace(
          increase(keda_scaler_detail_errors_total[3m]) > 0 or increase(keda_scaled_object_errors_total[3m]) > 0
          or (keda_scaled_object_paused == 0 unless on (namespace, exported_namespace, scaledObject) keda_scaler_active),
          "namespace", "$1", "exported_namespace", "(.+)")
          and on (namespace, scaledObject) label_replace(keda_scaler_detail_errors_total{scaler="yekbar"}
          or keda_scaler_active{scaler="yekbar"} or last_over_time(yekbar_worker_scales_to_zero[1d]) > 0,
          "namespace", "$1", "exported_namespace", "(.+)"))
          or (max by (namespace, scaledObject) (label_replace(last_over_time(keda_scaler_active{scaler="yekbar"}[1d]),
          "namespace", "$1", "exported_namespace", "(.+)"))
          unless max by (namespace, scaledObject) (label_replace(keda_scaler_active{scaler="yekbar"},
          "namespace", "$1", "exported_namespace", "(.+)")))
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "KEDA can't tell whether work waits for {{ $labels.scaledObject }}, so it may not start the service."
          description: "Check that KEDA's operator runs, and read its log. Its database URL must not have pool_max_conns."

      - alert: YekbarScalerUnseen
        expr: >-
          max by (job, namespace, scaledObject) (last_over_time(yekbar_worker_scales_to_zero[1d])) > 0
          unless on (namespace, scaledObject) max by (namespace, scaledObject) (label_replace(last_over_time(keda_scaler_active{scaler="yekbar"}[1d]),
          "namespace", "$1", "exported_namespace", "(.+)"))
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A service of {{ $labels.job }} scales to zero, but no alert would fire if it didn't start again."
          description: "Scrape KEDA's operator, name the database's trigger yekbar, and give the service's metrics the label scaledObject."
