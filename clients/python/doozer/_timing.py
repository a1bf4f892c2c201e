"""The times of a session. The Go package internal/timing has those of other clients."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Timing:
    """The times in seconds that follow from a TTL.

    A holder with the default TTL must survive a leader that hangs. The other nodes
    leave it within 2 s, and an election may take 3 s:

        2 < attempt
        2 + 3 <= outage
    """

    ttl: float

    @property
    def interval(self) -> float:
        """The time between two heartbeats."""
        return self.ttl / 3

    @property
    def attempt(self) -> float:
        """The time that a node has to respond, before the next one is tried."""
        return min(self.ttl / 4, 2.5)

    @property
    def retry(self) -> float:
        """The longest pause between two attempts."""
        return min(self.ttl / 20, 0.25)

    def outage(self, lasts: float) -> float:
        """Return the longest time without service that a holder survives.

        `lasts` is the time from a heartbeat to its deadline, which the node reports.
        When the service resumes, the next attempt may go to the node that hangs.
        """
        return lasts - (self.interval + self.attempt + 2 * self.retry)
