"""Settings, locks, elections and service discovery with doozer.

    import doozer

    store = doozer.Client()                 # $DOOZER_URI, or the local node
    store.set("/app/limit", 10)
    settings = store.follow("/app/**")      # a mapping that stays up to date

    with store.lock("nightly") as lock:     # one holder among all machines
        lock.set("/reports/limit", int(settings["/app/limit"]))

`doozer.aio` has the same client for asyncio, `doozer.ring` consistent hashing, and
`doozer.testing` a node for tests.
The manual is docs/python.md in a checkout of doozer.
"""

from . import aio, ring, testing
from ._client import Client
from ._discovery import Instance, Leader, LeaderFollower, ServiceFollower
from ._errors import (
    Busy,
    Closed,
    Conflict,
    Denied,
    Error,
    LockLost,
    NotFound,
    Unavailable,
    UnknownOutcome,
)
from ._file import File
from ._follow import Follower
from ._lock import Lock
from ._registry import Registration
from ._watch import Update, Watch

__version__ = "0.11.0"  # "make version" writes it.

__all__ = [
    "Busy",
    "Client",
    "Closed",
    "Conflict",
    "Denied",
    "Error",
    "File",
    "Follower",
    "Instance",
    "Leader",
    "LeaderFollower",
    "Lock",
    "LockLost",
    "NotFound",
    "Registration",
    "ServiceFollower",
    "Unavailable",
    "UnknownOutcome",
    "Update",
    "Watch",
    "aio",
    "ring",
    "testing",
]
