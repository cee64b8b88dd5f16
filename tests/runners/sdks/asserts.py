#!/usr/bin/env python3
"""Violates the assertion that its argument names, and meets all others."""

import sys

from antithesis import assertions
from antithesis.random import get_random

planted = sys.argv[1]
coin = get_random() % 4 == 0
details = {"coin": coin}

assertions.always(planted != "always" or not coin, "always", details)
if coin and planted == "always-or-unreachable":
    assertions.always_or_unreachable(False, "always-or-unreachable", details)
if coin and planted == "unreachable":
    assertions.unreachable("unreachable", details)

assertions.sometimes(coin and planted != "sometimes", "sometimes", details)
if coin:
    assertions.reachable("reachable", details)
