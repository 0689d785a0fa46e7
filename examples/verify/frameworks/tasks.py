"""A right Celery worker. With Celery's defaults, a kill or an error would lose the task."""

import psycopg
from celery import Celery

from stock import take_stock

app = Celery("tasks")  # it reads CELERY_BROKER_URL


@app.task(bind=True, acks_late=True, reject_on_worker_lost=True,
          autoretry_for=(psycopg.Error,), max_retries=None, default_retry_delay=1)
def order_placed(task, sku, units):
    take_stock(task.request.id, sku, units)
