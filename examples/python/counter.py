"""A counter that is exact, however many programs add to it and nodes fail.

Run: python counter.py
"""

import doozer

with doozer.Client() as store:
    visits = store.update("/app/visits", lambda file: int(file or 0) + 1)
    print(int(visits))
