-- The lock lets several processes start at the same time. A real shop has a migration tool.
SELECT pg_advisory_xact_lock(hashtext('shop'));
-- Without "public.", a role named yekbar would create the tables again, in Yekbar's schema.
CREATE TABLE IF NOT EXISTS public.orders (
    id       text PRIMARY KEY,
    customer text NOT NULL,
    sku      text NOT NULL,
    units    int  NOT NULL,
    status   text NOT NULL DEFAULT 'new', -- new, reserved, sold-out, cancelled
    payment  text
);
CREATE TABLE IF NOT EXISTS public.stock (sku text PRIMARY KEY, units int NOT NULL, cents int NOT NULL);
INSERT INTO stock VALUES ('tea', 1000, 450) ON CONFLICT DO NOTHING;
