"""Takes the stock of an order once, for the Celery and FastStream workers."""

import os

import psycopg


def take_stock(order_id, sku, units):
    # The block commits at its end, and rolls back after an exception.
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        claim = db.execute("INSERT INTO inbox VALUES (%s) ON CONFLICT DO NOTHING", [order_id])
        if claim.rowcount == 1:
            db.execute("UPDATE stock SET units = units - %s WHERE sku = %s", [units, sku])
