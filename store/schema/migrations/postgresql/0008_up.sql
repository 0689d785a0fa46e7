-- PostgreSQL doesn't convert between text, json and jsonb by itself, so each pair of payload
-- and options gets a function. An argument without a type chooses text. Only one function
-- for each type of payload has a default, or a call without options would be ambiguous.
CREATE FUNCTION {{table "outbox_add"}}(topic text, ordering_key text, payload text, options text) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add"}}(topic, ordering_key, payload, options::pg_catalog.jsonb) $yekbar$;

CREATE FUNCTION {{table "outbox_add"}}(topic text, ordering_key text, payload text, options json) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add"}}(topic, ordering_key, payload, options::pg_catalog.jsonb) $yekbar$;

CREATE FUNCTION {{table "outbox_add"}}(topic text, ordering_key text, payload json, options text) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add"}}(topic, ordering_key, payload::pg_catalog.text, options::pg_catalog.jsonb) $yekbar$;

CREATE FUNCTION {{table "outbox_add"}}(topic text, ordering_key text, payload json, options json) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add"}}(topic, ordering_key, payload::pg_catalog.text, options::pg_catalog.jsonb) $yekbar$;

CREATE FUNCTION {{table "outbox_add"}}(topic text, ordering_key text, payload json, options jsonb DEFAULT NULL) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add"}}(topic, ordering_key, payload::pg_catalog.text, options) $yekbar$;

CREATE FUNCTION {{table "outbox_add"}}(topic text, ordering_key text, payload jsonb, options text) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add"}}(topic, ordering_key, payload::pg_catalog.text, options::pg_catalog.jsonb) $yekbar$;

CREATE FUNCTION {{table "outbox_add"}}(topic text, ordering_key text, payload jsonb, options json) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add"}}(topic, ordering_key, payload::pg_catalog.text, options::pg_catalog.jsonb) $yekbar$;

CREATE FUNCTION {{table "outbox_add"}}(topic text, ordering_key text, payload jsonb, options jsonb DEFAULT NULL) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add"}}(topic, ordering_key, payload::pg_catalog.text, options) $yekbar$;

CREATE FUNCTION {{table "outbox_add_bytes"}}(topic text, ordering_key text, payload bytea, options text) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add_bytes"}}(topic, ordering_key, payload, options::pg_catalog.jsonb) $yekbar$;

CREATE FUNCTION {{table "outbox_add_bytes"}}(topic text, ordering_key text, payload bytea, options json) RETURNS text
LANGUAGE sql AS $yekbar$ SELECT {{table "outbox_add_bytes"}}(topic, ordering_key, payload, options::pg_catalog.jsonb) $yekbar$;

-- They call the functions of version 6 with their caller's rights. So the rights to those still
-- decide, also in a database whose new functions are not public by default.
GRANT EXECUTE ON FUNCTION
  {{table "outbox_add"}}(text, text, text, text),
  {{table "outbox_add"}}(text, text, text, json),
  {{table "outbox_add"}}(text, text, json, text),
  {{table "outbox_add"}}(text, text, json, json),
  {{table "outbox_add"}}(text, text, json, jsonb),
  {{table "outbox_add"}}(text, text, jsonb, text),
  {{table "outbox_add"}}(text, text, jsonb, json),
  {{table "outbox_add"}}(text, text, jsonb, jsonb),
  {{table "outbox_add_bytes"}}(text, text, bytea, text),
  {{table "outbox_add_bytes"}}(text, text, bytea, json)
TO PUBLIC;

UPDATE {{table "schema_version"}} SET version = 8, migrated_at = clock_timestamp();
