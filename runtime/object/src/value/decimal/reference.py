"""Computes decimal operations with Python's `decimal`, for the tests of CMSL's decimals.

Each line of the input is `A OPERATOR B`. Each line of the output is the result, or `error`.
"""

import sys
from decimal import (
    ROUND_DOWN,
    ROUND_HALF_EVEN,
    ROUND_HALF_UP,
    Context,
    Decimal,
    setcontext,
)

SCALE_MAX = 28
DIGITS_LIMIT = 2**96
ROUNDINGS = {"round": ROUND_HALF_UP, "round_even": ROUND_HALF_EVEN, "trunc": ROUND_DOWN}


def scale_of(number: Decimal) -> int:
    return max(0, -int(number.as_tuple().exponent))


def at_scale(number: Decimal, scale: int, rounding: str) -> Decimal | None:
    rounded = number.quantize(Decimal(1).scaleb(-scale), rounding)
    return rounded if abs(rounded.scaleb(scale)) < DIGITS_LIMIT else None


def stored(exact: Decimal, wanted: int) -> Decimal | None:
    """Rounds to as many digits as fit, and then drops trailing zeros down to the scale `wanted`."""
    for scale in range(SCALE_MAX, -1, -1):
        rounded = at_scale(exact, scale, ROUND_HALF_EVEN)
        if rounded is not None:
            needed = scale_of(rounded.normalize())
            return at_scale(rounded, min(scale, max(needed, wanted)), ROUND_DOWN)
    return None


def compute(a: Decimal, operator: str, b: Decimal) -> Decimal | None:
    if operator in ROUNDINGS:
        return at_scale(a, int(b), ROUNDINGS[operator])
    if operator == "+":
        return stored(a + b, max(scale_of(a), scale_of(b)))
    if operator == "-":
        return stored(a - b, max(scale_of(a), scale_of(b)))
    if operator == "*":
        return stored(a * b, scale_of(a) + scale_of(b))
    if operator == "compare":
        return a.compare(b)
    if b == 0:
        return None
    if operator == "/":
        return stored(a / b, scale_of(a) - scale_of(b))
    return stored(a % b, max(scale_of(a), scale_of(b)))


def main() -> None:
    setcontext(Context(prec=200))
    for line in sys.stdin.read().splitlines():
        a, operator, b = line.split()
        result = compute(Decimal(a), operator, Decimal(b))
        print("error" if result is None else format(abs(result) if result == 0 else result, "f"))


if __name__ == "__main__":
    main()
