"""Stores an order and adds a message to Yekbar's outbox, in one transaction.

Usage: place_order.py DATABASE_URL ORDER_ID CUSTOMER
"""

import json
import sys
from urllib.parse import unquote, urlparse


def on_postgresql(db, request_id, order):
    db.execute("INSERT INTO orders (id, customer) VALUES (%(id)s, %(customer)s)", order)
    db.execute(
        "SELECT yekbar.outbox_add('orders.placed', %s, %s, %s)",
        (order["customer"], json.dumps(order), json.dumps({"id": request_id, "type": "order.placed"})),
    )
    db.commit()


def on_mariadb(db, request_id, order):
    with db.cursor() as cursor:
        cursor.execute("INSERT INTO orders (id, customer) VALUES (%(id)s, %(customer)s)", order)
        cursor.execute(
            "CALL yekbar_outbox_add('orders.placed', %s, %s, %s)",
            (order["customer"], json.dumps(order), json.dumps({"id": request_id, "type": "order.placed"})),
        )
    db.commit()


def on_sqlite(db, request_id, order):
    db.execute("INSERT INTO orders (id, customer) VALUES (:id, :customer)", order)
    db.execute(
        "INSERT INTO yekbar_outbox_add VALUES ('orders.placed', ?, ?, ?)",
        (order["customer"], json.dumps(order), json.dumps({"id": request_id, "type": "order.placed"})),
    )
    db.commit()


def main(address, order_id, customer):
    url, order = urlparse(address), {"id": int(order_id), "customer": customer}
    # The caller chose order_id, so a request that is repeated after a restore keeps its ID.
    request_id = f"place-{order_id}"
    if url.scheme == "sqlite":
        import sqlite3

        on_sqlite(sqlite3.connect(url.path), request_id, order)
    elif url.scheme == "mysql":
        import pymysql

        login = {"user": unquote(url.username), "password": unquote(url.password or "")}
        on_mariadb(pymysql.connect(host=url.hostname, port=url.port, database=url.path[1:], **login), request_id, order)
    else:
        import psycopg

        on_postgresql(psycopg.connect(address), request_id, order)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
