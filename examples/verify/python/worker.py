"""Receives orders from NATS JetStream, and acknowledges each one after its handler."""

import json
import logging
import os

import nats
import psycopg


async def run(handle, decode=json.loads):
    db = await psycopg.AsyncConnection.connect(os.environ["DATABASE_URL"], autocommit=True)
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
            await handle(db, message.headers["Nats-Msg-Id"], decode(message.data))
        except psycopg.Error:
            logging.exception("the order failed, and comes again")
            await message.nak(delay=0.1)
        else:
            await message.ack_sync()
    raise SystemExit("the connection to the database is lost; start the worker again")
