"""Prints the messages of the channel "news" with redis-py. The arguments are the group,
more arguments for the class Sentinel, and the host:port of each Sentinel."""
import socket
import sys

import redis
from redis.sentinel import Sentinel

name, settings, *addrs = sys.argv[1:]
ports = [(host, int(port)) for host, port in (a.split(":") for a in addrs)]
sentinel = Sentinel(ports, **eval(f"dict({settings})", {"socket": socket}))
subscriber = sentinel.master_for(name).pubsub(ignore_subscribe_messages=True)
subscriber.subscribe("news")
while True:
    try:
        if message := subscriber.get_message(timeout=1):
            print(message["data"].decode(), flush=True)
    except (redis.ConnectionError, redis.TimeoutError) as err:
        print("error", err, flush=True)
