"""The client for asyncio. Files and errors are those of the package `doozer`."""

from ._aioclient import AsyncClient as Client
from ._aioclient import AsyncRegistration as Registration
from ._aiolock import AsyncLock as Lock
from ._aiowatch import AsyncWatch as Watch

__all__ = ["Client", "Lock", "Registration", "Watch"]
