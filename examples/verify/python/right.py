"""Right: the message's ID and the change are committed together."""

import asyncio
import logging

import worker


async def take_stock(db, message_id, order):
    async with db.transaction():
        claim = await db.execute("INSERT INTO inbox VALUES (%s) ON CONFLICT DO NOTHING", [message_id])
        content = await db.execute(
            "INSERT INTO received VALUES (%s, %s, %s) ON CONFLICT DO NOTHING",
            [message_id, order["sku"], order["units"]],
        )
        if claim.rowcount == 1:
            await db.execute("UPDATE stock SET units = units - %(units)s WHERE sku = %(sku)s", order)
        elif content.rowcount == 1:
            logging.error("another order has the ID %s; see the table received", message_id)


asyncio.run(worker.run(take_stock))
