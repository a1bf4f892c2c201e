"""Exceptions."""

from __future__ import annotations


class Error(Exception):
    """Base class of all errors of this package.

    `code` is the error code of the node, such as "BAD_PATH". It is empty if the
    client detected the error. `path` and `rev` describe the file in question.
    """

    def __init__(self, message: str, code: str = "", path: str = "", rev: int = 0):
        super().__init__(message)
        self.code = code
        self.path = path
        self.rev = rev


class NotFound(Error):
    """The file does not exist."""


class Conflict(Error):
    """A condition failed. `rev` is the file's current rev, or 0 if it is missing."""


class Denied(Error):
    """The key file or access token is unknown, or lacks the permission."""


class Unavailable(Error):
    """No node could serve the request in time. Nothing was changed."""


class UnknownOutcome(Error):
    """The write may or may not have been applied."""


class LockLost(Error):
    """The lock was lost, and another client may hold it."""


class Busy(Error):
    """Other clients held the lock until the timeout."""


class Closed(Error):
    """The client was closed."""
