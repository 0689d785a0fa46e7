"""Receives orders from NATS JetStream, and acknowledges each one after its handler."""

import json
import logging
import os

import nats
import psycopg

from identity import identity_of


async def connect(url):
    # Without autocommit, the first SELECT opens a transaction that nobody commits, and each later
    # db.transaction() is only a savepoint in it.
    return await psycopg.AsyncConnection.connect(url, autocommit=True)


async def run(handle, decode=json.loads):
    db = await connect(os.environ["DATABASE_URL"])
    broker = await nats.connect(os.environ["BROKER_URL"])
    orders = await broker.jetstream().pull_subscribe_bind(
        os.environ["BROKER_GROUP"], os.environ["BROKER_STREAM"]
    )
    while not db.broken:
        try:
            (message,) = await orders.fetch(1)
        except TimeoutError:
            continue
        try:
            await handle(db, identity_of(message.headers or {}), decode(message.data))
        except psycopg.Error:
            logging.exception("the order failed, and comes again")
            await message.nak(delay=0.1)
        except ValueError:
            logging.exception("message %d can't be read, and stays in the stream", message.metadata.sequence.stream)
            await message.nak(delay=60)
        else:
            await message.ack_sync()
    raise SystemExit("the connection to the database is lost; start the worker again")
