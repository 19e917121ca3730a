"""Sends extreme values through the generated Python client."""

import datetime
import io
import os
import uuid

from zoo_client import AuthenticatedClient, models
from zoo_client.api.blobs import blobs_get, blobs_put
from zoo_client.api.echo import (
    echo_of_containers,
    echo_of_numbers,
    echo_of_others,
    echo_of_shapes,
    echo_of_team,
    echo_show_get,
)
from zoo_client.api.farmaccount import farm_account_withdraw
from zoo_client.types import File

client = AuthenticatedClient(os.environ["GATEWAY"], token=os.environ["TOKEN"])


def assert_same(operation, arguments, value):
    """The value passes through the generated classes in both directions."""
    body = arguments.from_dict({"value": value})
    result = operation.sync("main", client=client, body=body)
    assert result.to_dict() == value, result
    return result


numbers = {
    "yes": True,
    "o": 255,
    "s": -32768,
    "i": 2**31 - 1,
    "l": str(-(2**63)),
    "us": 65535,
    "ui": 2**32 - 1,
    "ul": str(2**64 - 1),
    "f": "-Infinity",
    "real": 5e-324,
    "money": "-7.9228162514264337593543950335",
}
result = assert_same(echo_of_numbers, models.EchoOfNumbersArguments, numbers)
assert result.f is models.CmslNonFinite("-Infinity")

moment = datetime.datetime(2262, 4, 11, 23, 47, 16, 854775, datetime.UTC)
others = {
    "c": "\U0010ffff",
    "text": '\0"\\\n😀',
    "data": "AP8=",
    "octets": "+/8=",
    "rank": "high",
    "day": "9999-12-31",
    "clock": "23:59:59.999999999",
    "moment": moment.isoformat(),
    "span": "-9223372036.854775808s",
    "place": "host2",
    "fault": {"code": -1, "message": "x"},
    "alarm": "7",
}
assert assert_same(echo_of_others, models.EchoOfOthersArguments, others).moment == moment

square = {"@class": "square", "label": "s", "side": 2}
containers = {
    "words": ["b", "a"],
    "unique": [-1, 5],
    "ranks": ["low", "high"],
    "triple": [1, 2, 3],
    "by_name": {"": "1"},
    "by_number": {"-7": ["high"]},
    "by_rank": {"low": True},
    "by_day": {"2030-01-31": "1.50"},
    "by_price": {"1.50": 1},
    "by_shape": [{"key": square, "value": 1}],
}
assert_same(echo_of_containers, models.EchoOfContainersArguments, containers)

body = models.EchoOfShapesArguments(
    value=[
        models.CircleInput(class_="circle", radius=1.5),
        models.ShapeInput(label="plain"),
        None,
    ]
)
circle, plain, none = echo_of_shapes.sync("main", client=client, body=body)
assert (type(circle), circle.radius) == (models.Circle, 1.5)
assert (type(plain), none) == (models.Shape, None)

body = models.EchoOfTeamArguments(models.TeamInput(players=[models.PlayerInput("p")]))
[player] = echo_of_team.sync("main", client=client, body=body).players
assert (player.name, player.plays_for) == ("p", models.CmslRef(ref=""))

problem = farm_account_withdraw.sync(
    "main",
    client=client,
    body=models.FarmAccountWithdrawArguments(amount=5),
    idempotency_key=str(uuid.uuid4()),
)
assert (type(problem), problem.exception.missing) == (models.OverdrawnProblem, "5")

shown = echo_show_get.sync(
    "main",
    client=client,
    l="-5",
    d=0.5,
    yes=True,
    text="a&b ü",
    rank=models.Level.HIGH,
    moment=moment,
)
assert shown == "-5 0.5 true a&b ü high 2262-04-11T23:47:16.854775Z", shown

content = bytes(range(256)) * 1000
blobs_put.sync("files", "a/b", client=client, body=File(io.BytesIO(content)))
assert blobs_get.sync("files", "a/b", client=client).payload.read() == content
print("ok")
