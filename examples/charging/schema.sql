-- The lock lets several processes start at the same time. A real service has a migration tool.
SELECT pg_advisory_xact_lock(hashtext('charging'));
-- Without "public.", a role named yekbar would create the table again, in Yekbar's schema.
CREATE TABLE IF NOT EXISTS public.sessions (
    id        text PRIMARY KEY,
    card      text NOT NULL,
    state     text NOT NULL DEFAULT 'open', -- open, idle (closed by the timer), stopped
    wh        int  NOT NULL,                -- the highest reading, in watt-hours
    billed_wh int  NOT NULL DEFAULT 0       -- charges are planned up to this reading
);
