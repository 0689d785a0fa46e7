"""Finds the source and the ID of a NATS message, as Yekbar's adapter for Go does."""

from typing import NamedTuple
from urllib.parse import unquote


class Identity(NamedTuple):
    """Two sources may send the same ID, so both parts count."""

    source: str
    id: str

    def __str__(self):
        return f"{self.source} {self.id}" if self.source or " " in self.id else self.id


def identity_of(headers):
    lower = {name.lower(): value for name, value in headers.items()}
    if lower.get("content-type", "").startswith("application/cloudevents"):
        raise ValueError("the ID of a structured CloudEvent is in its payload, and this worker doesn't read it")

    # A source has no spaces, so its %20 is meant as it stands.
    source = unquote(lower.get("ce-source", ""), errors="strict")
    if " " in source:
        source = lower["ce-source"]

    # Nats-Msg-Id counts only without ce-id. Yekbar's publisher writes a hash into it, and changes
    # it when a message is sent again.
    message_id = unquote(lower.get("ce-id", ""), errors="strict") or headers.get("Nats-Msg-Id")
    if not message_id:
        raise ValueError("the message has neither ce-id nor Nats-Msg-Id")
    return Identity(source, message_id)
