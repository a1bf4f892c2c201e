"""Run on each machine; one schedules: celery -A app beat -S celery_beat:OneOfMany"""

from contextlib import suppress
from datetime import datetime

from celery.beat import ScheduleEntry, Scheduler

import doozer

store = doozer.Client()


class OneOfMany(Scheduler):  # type: ignore[misc]
    leader = store.lead("celery-beat")

    def tick(self) -> object:
        if not self.leader.held():
            self.leader = store.lead("celery-beat")
            self.leader.acquire()
            for name, entry in self.schedule.items():  # Don't repeat earlier runs.
                if last_run := store.get(f"/celery-beat/{name}"):
                    entry.last_run_at = datetime.fromisoformat(last_run.text)
            self.populate_heap()
        return super().tick()

    def apply_entry(self, entry: ScheduleEntry, producer: object = None) -> None:
        # If this run is not recorded, the next leader sends the task.
        with suppress(doozer.LockLost, doozer.Unavailable, doozer.UnknownOutcome):
            self.leader.set(f"/celery-beat/{entry.name}", self.app.now().isoformat())
            super().apply_entry(entry, producer)
