"""A Celery application whose scheduled tasks run inside beat, and write to a file."""

import os

from celery import Celery

app = Celery(broker="memory://")
app.conf.task_always_eager = True
app.conf.beat_schedule = {
    "often": {"task": "say", "args": ["often"], "schedule": 0.1},
    "daily": {"task": "say", "args": ["daily"], "schedule": 86400},
}


@app.task(name="say")  # type: ignore[misc]
def say(word: str) -> None:
    with open("said", "a") as file:
        print(word, os.getpid(), file=file)
