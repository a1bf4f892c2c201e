"""Adds ten jobs a second for the workers of tasks.py, and prints "added JOB"."""
import itertools
import time

from tasks import job

for n in itertools.count():
    name = f"job-{n}"
    try:
        job.apply_async([name], task_id=name)
        print("added", name, flush=True)
    except Exception as err:
        print("failed:", err, flush=True)
    time.sleep(0.1)
