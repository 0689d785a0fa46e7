"""A right FastStream worker that declares its queue. By default, an error would drop the message."""

import asyncio
import os

from faststream import AckPolicy, FastStream
from faststream.rabbit import RabbitBroker, RabbitMessage, RabbitQueue

from stock import take_stock

broker = RabbitBroker(os.environ["BROKER_URL"])


@broker.subscriber(RabbitQueue("stock", durable=True), ack_policy=AckPolicy.NACK_ON_ERROR)
def order_placed(order: dict, message: RabbitMessage):
    take_stock(message.message_id, order["sku"], order["units"])


asyncio.run(FastStream(broker).run())
