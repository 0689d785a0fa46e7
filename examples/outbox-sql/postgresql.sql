CREATE TABLE public.orders (id bigint PRIMARY KEY, customer text NOT NULL);

CREATE FUNCTION order_deleted() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM yekbar.outbox_add('orders.deleted', OLD.customer, jsonb_build_object('id', OLD.id)::text, '{"ordered": true}');
  RETURN NULL;
END $$;

CREATE TRIGGER order_deleted AFTER DELETE ON orders FOR EACH ROW EXECUTE FUNCTION order_deleted();
