"""Right: yekbar.claim keeps the IDs, in the same tables as for Go's workers."""

import asyncio
import json
import logging

import psycopg

import worker


async def take_stock(db, identity, payload):
    if db.info.transaction_status != psycopg.pq.TransactionStatus.IDLE:
        raise RuntimeError("a transaction is open, so the claim would not be committed: connect with autocommit=True")
    async with db.transaction():
        await db.execute("SET LOCAL yekbar.in_transaction = on")
        claim = await db.execute(
            "SELECT yekbar.claim('inventory', %s, %s::bytea, source => %s)",
            [identity.id, payload, identity.source],
        )
        (is_new,) = await claim.fetchone()
        if is_new:
            await db.execute("UPDATE stock SET units = units - %(units)s WHERE sku = %(sku)s", json.loads(payload))


async def handle(db, identity, payload):
    try:
        await take_stock(db, identity, payload)
    except psycopg.Error as error:
        if error.sqlstate != "YK001":
            raise
        order = json.loads(payload)
        await db.execute(
            "INSERT INTO received VALUES (%s, %s, %s) ON CONFLICT DO NOTHING",
            [str(identity), order["sku"], order["units"]],
        )
        logging.error("another order has the ID %s; see the table received", identity)


asyncio.run(worker.run(handle, decode=bytes))
