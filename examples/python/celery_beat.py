"""Run on each machine; one schedules: celery -A app beat -S celery_beat:OneOfMany"""

from contextlib import suppress
from datetime import datetime

from celery.beat import ScheduleEntry, Scheduler

import doozer

store = doozer.Client()


class OneOfMany(Scheduler):  # type: ignore[misc]
    leader = store.lead("celery-beat")
    has_history = False

    def tick(self) -> object:
        if not self.leader.held():
            self.leader, self.has_history = store.lead("celery-beat"), False
            self.leader.acquire()
        while not self.has_history:  # Don't repeat the runs of earlier leaders.
            with suppress(doozer.Unavailable):
                for name, entry in self.schedule.items():
                    if last_run := store.get(f"/celery-beat/{name}"):
                        entry.last_run_at = datetime.fromisoformat(last_run.text)
                self.populate_heap()
                self.has_history = True
        return super().tick()

    def apply_entry(self, entry: ScheduleEntry, producer: object = None) -> None:
        # If this run is not recorded, the next leader sends the task.
        with suppress(doozer.LockLost, doozer.Unavailable, doozer.UnknownOutcome):
            self.leader.set(f"/celery-beat/{entry.name}", self.app.now().isoformat())
            super().apply_entry(entry, producer)
