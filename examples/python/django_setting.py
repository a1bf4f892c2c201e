"""A Django setting that follows the store, without a restart or a request per read.

In settings.py:  from django_setting import live
                 BANNER = live("BANNER", default="")
Change it with:  doozer set /site/BANNER 'Maintenance at noon'

Start gunicorn with --preload, so that new workers can also start during an outage.
"""

from django.utils.functional import lazy

import doozer

files = doozer.Client().follow("/site/*")


def lookup(name: str, default: str) -> str:
    return str(files.get(f"/site/{name}", default))


# Like gettext_lazy, the result is evaluated each time that it is used as a string.
live = lazy(lookup, str)
