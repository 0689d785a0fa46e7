SELECT DISTINCT message_id
FROM damaged JOIN yekbar.audit_log USING (message_id)
WHERE consumer_name = 'inventory' AND action = 'replay' AND detail IS NOT NULL
