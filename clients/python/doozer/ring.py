"""Consistent hashing: the classic md5 ring, and doozer's own rings."""

from ._livering import LiveRing
from ._ring import Ring
from ._ringfile import BadRing, Node

__all__ = ["BadRing", "LiveRing", "Node", "Ring"]
