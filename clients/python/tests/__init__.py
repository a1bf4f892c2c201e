"""Tests of the package and its examples. They need doozerd and doozer on $PATH."""
