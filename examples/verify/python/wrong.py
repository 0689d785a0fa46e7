"""Wrong: without a transaction, each statement commits by itself.

If the worker dies between the two, the order counts as done and takes no stock.
"""

import asyncio

import worker


async def take_stock(db, identity, order):
    claim = await db.execute("INSERT INTO inbox VALUES (%s) ON CONFLICT DO NOTHING", [str(identity)])
    if claim.rowcount == 1:
        await db.execute("UPDATE stock SET units = units - %(units)s WHERE sku = %(sku)s", order)


asyncio.run(worker.run(take_stock))
