"""A throwaway node for the tests of programs that use doozer."""

from ._testing import ThrowawayNode as Node

__all__ = ["Node"]
