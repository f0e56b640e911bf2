"""Messages for calling a handler directly, and a real broker for everything else."""

from ._broker import TestBroker
from ._jobs import TestJobs
from ._messages import TestMessage, make_message

__all__ = ["TestBroker", "TestJobs", "TestMessage", "make_message"]
