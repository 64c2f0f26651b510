"""The exceptions of Synkti."""


class SynktiError(Exception):
    """Something has failed. The command line would end with exit code 1."""

    __module__ = "synkti"


class UsageError(SynktiError):
    """An option, a file, the credentials, or a permission is wrong. The command line would end with exit code 2."""

    __module__ = "synkti"


class TaskFailed(SynktiError):
    """A task has failed, was canceled, or waits for such a task."""

    __module__ = "synkti"


class CallFailed(SynktiError):
    """A call has neither returned nor raised an exception, because its process or its task has ended."""

    __module__ = "synkti"


class RemoteError(SynktiError):
    """The text of a call's exception that cannot be rebuilt in this process."""

    __module__ = "synkti"
