"""A Celery application whose broker is the working directory."""

import os

from celery import Celery

import doozer

# The worker's main process uses the client before it forks its pool.
store = doozer.Client()
settings = store.follow("/celery/step")
held_by_parent = store.lock(f"celery-parent-{os.getpid()}")
held_by_parent.acquire()

app = Celery(broker="filesystem://")
app.conf.broker_transport_options = {
    "data_folder_in": ".",
    "data_folder_out": ".",
    "polling_interval": 0.02,
}


@app.task(name="add")  # type: ignore[misc]
def add() -> None:
    assert not held_by_parent.held()
    with store.lock("celery-sum"):
        total = int(store.get("/celery/sum") or 0)
        store.set("/celery/sum", total + int(settings["/celery/step"]))
