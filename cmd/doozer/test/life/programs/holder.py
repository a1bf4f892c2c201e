"""Holds a lock for ever, and follows the counter. It prints only what goes wrong."""

import logging
import sys

import doozer


def main() -> None:
    logging.basicConfig(level=logging.WARNING)
    store = doozer.Client(sys.argv[1])
    with store.lock("python") as lock:
        last = None
        for files, _ in store.watch("/app/count"):
            count = int(files["/app/count"])
            if last is not None and count != last + 1:
                sys.exit(f"the watch went from {last} to {count}")
            last = count
            if not lock.held():
                sys.exit("the lock is lost")
            if count % 100 == 0:
                lock.set("/app/seen/python", count)


main()
