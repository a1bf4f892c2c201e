"""An application of RQ with the default settings: steady_rq.py add|work BROKER.

It adds up to five jobs a second and prints "added JOB", or runs them and prints
"done JOB".
"""
import itertools
import os
import sys
import time

from redis import Redis, RedisError, Sentinel
from rq import Queue, Worker


def connect(broker: str) -> Redis:
    if broker.startswith("redis://"):
        return Redis.from_url(broker)
    addrs = [url.removeprefix("sentinel://").split(":") for url in broker.split(";")]
    sentinel = Sentinel([(host, int(port)) for host, port in addrs])
    return sentinel.master_for(os.environ["GROUP"])


def add(queue: Queue) -> None:
    for n in itertools.count():
        name = f"job-{n}"
        try:
            # The worker forks for each job, and falls behind on a busy machine.
            while queue.count >= 5:
                time.sleep(0.2)
            queue.enqueue(print, f"done {name}", flush=True, job_id=name)
            print("added", name, flush=True)
        except RedisError as err:
            print("failed:", err, flush=True)
        time.sleep(0.2)


role, broker = sys.argv[1:]
queue = Queue(connection=connect(broker))
if role == "add":
    add(queue)
else:
    Worker([queue], connection=queue.connection).work()
