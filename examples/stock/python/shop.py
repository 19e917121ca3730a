"""Buys pears through a client that openapi-python-client has generated."""

import itertools
import os
import time
import uuid
from collections.abc import Callable
from typing import TypeVar

import httpx
from stock_client import AuthenticatedClient
from stock_client.api.stock import stock_deliver, stock_sell
from stock_client.models import (
    Order,
    SoldOutProblem,
    StockDeliverArguments,
    StockSellArguments,
)
from stock_client.types import Response

T = TypeVar("T")


class RepeatableError(Exception):
    """The request may be repeated."""


def check_status(response: httpx.Response) -> None:
    """Runs before the client parses the body, which is not JSON if a proxy has answered."""
    if response.status_code in (408, 429) or response.status_code >= 500:
        raise RepeatableError


CLIENTS = [
    AuthenticatedClient(
        url,
        token=os.environ["TOKEN"],
        timeout=httpx.Timeout(45),
        httpx_args={"event_hooks": {"response": [check_status]}},
    )
    for url in os.environ.get("GATEWAYS", "http://127.0.0.1:8080").split(",")
]


def once(send: Callable[[AuthenticatedClient, str], Response[T]]) -> T | None:
    """Repeats a request with one key, at each host in turn, until its answer is final."""
    key = str(uuid.uuid4())
    for client in itertools.islice(itertools.cycle(CLIENTS), 30):
        try:
            return send(client, key).parsed
        except (httpx.TransportError, RepeatableError):
            pass
        time.sleep(1)
    raise TimeoutError(f"the outcome of the request with the key {key} is unknown")


def deliver(item: str, count: int) -> None:
    body = StockDeliverArguments(item=item, count=count)
    left = once(
        lambda client, key: stock_deliver.sync_detailed(
            "berlin", client=client, body=body, idempotency_key=key
        )
    )
    if not isinstance(left, int):
        raise SystemExit(f"refused: {left}")
    print(f"{left} {item} in stock")


def sell(item: str, count: int) -> None:
    body = StockSellArguments(item=item, count=count)
    match once(
        lambda client, key: stock_sell.sync_detailed(
            "berlin", client=client, body=body, idempotency_key=key
        )
    ):
        case Order() as order:
            print(f"sold {order.count} {order.item}")
        case SoldOutProblem() as problem:
            print(f"sold out: {problem.exception.left} left")
        case other:
            raise SystemExit(f"refused: {other}")


deliver("pears", 3)
sell("pears", 2)
sell("pears", 2)
