"""Print a tree of ZooKeeper as input for doozer load. It needs the package kazoo.

    python3 dump.py zk1:2181 /app | doozer load --overwrite -

Directories have no value in doozer, so the value of a znode with children becomes the
file _ in its directory. Ephemeral znodes are skipped.
"""

import base64
import json
import sys

from kazoo.client import KazooClient

zk = KazooClient(sys.argv[1])
zk.start()


def dump(path: str) -> None:
    value, stat = zk.get(path)
    names = zk.get_children(path)
    for name in names:
        dump(path.rstrip("/") + "/" + name)
    if not stat.ephemeralOwner and (value or not names):
        file = path + "/_" if names else path
        encoded = base64.b64encode(value).decode()
        print(json.dumps({"path": file, "value_base64": encoded}))


dump(sys.argv[2])
