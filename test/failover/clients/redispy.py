#!/usr/bin/python3
"""Writes through redis-py (Debian: python3-redis) with its default settings until it is
killed, and prints when each write was acknowledged. The arguments are the group and the
host:port of each Sentinel. SETTINGS may have more arguments for the class Sentinel."""
import os
import sys
import time

from redis.exceptions import RedisError
from redis.sentinel import Sentinel

name, addrs = sys.argv[1], [a.split(":") for a in sys.argv[2:]]
settings = eval(f"dict({os.environ.get('SETTINGS', '')})")
master = Sentinel([(host, int(port)) for host, port in addrs], **settings).master_for(
    name
)
while True:
    try:
        master.set("redispy", "x")
        print("ok", time.time_ns() // 1_000_000, flush=True)
    except RedisError as err:
        print("error", err, flush=True)
    time.sleep(0.005)
