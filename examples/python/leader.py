"""A worker with live settings. Start several: one works, and the others stand by.

Run: python leader.py NAME
"""

import signal
import sys

import doozer

signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # The next one leads at once.
name = sys.argv[1]
store = doozer.Client()
settings = store.follow("/worker/**")

while True:
    try:
        with store.lead("worker", name) as leader:
            while not leader.lost.wait(float(settings.get("/worker/interval", 1))):
                # The store rejects this write if another worker leads by now.
                leader.set("/status/worker", name)
                print(name, "says", settings.get("/worker/word", "hello"), flush=True)
    except (doozer.LockLost, doozer.Unavailable, doozer.UnknownOutcome) as error:
        print(name, "stands by:", error, flush=True)
