"""Right: the message's ID and the change are committed together."""

import asyncio
import logging

import worker


async def take_stock(db, identity, order):
    async with db.transaction():
        claim = await db.execute("INSERT INTO inbox VALUES (%s) ON CONFLICT DO NOTHING", [str(identity)])
        content = await db.execute(
            "INSERT INTO received VALUES (%s, %s, %s) ON CONFLICT DO NOTHING",
            [str(identity), order["sku"], order["units"]],
        )
        if claim.rowcount == 1:
            await db.execute("UPDATE stock SET units = units - %(units)s WHERE sku = %(sku)s", order)
        elif content.rowcount == 1:
            logging.error("another order has the ID %s; see the table received", identity)


asyncio.run(worker.run(take_stock))
