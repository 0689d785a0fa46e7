CREATE TABLE prices (sku text PRIMARY KEY, cents bigint NOT NULL);
CREATE TABLE bookings (event text NOT NULL, sku text NOT NULL, cents bigint NOT NULL);
CREATE TABLE inbox (message_id text PRIMARY KEY, processed_at timestamptz NOT NULL DEFAULT now());
