# SPDX-License-Identifier: Apache-2.0
"""Runs the library's calls in worker threads, for callers that can be interrupted or that must not block.

There are three such callers:

- The main thread.  Python runs signal handlers there, between any two steps.  An exception of a handler could leave a
  handle
  without an owner, or end a step of the library before the step has reported how its statements ended.
- A greenlet of gevent.  A call that blocks would stop all greenlets of the thread, including the holder of the lock
  that it waits for.
- A task of asyncio, for the same reason (aio.py).

Each of them gives a Call to a worker thread, and waits in its own way.  An exception that arrives meanwhile is an
*interrupt*: KeyboardInterrupt, gevent.Timeout, CancelledError.  An interrupt cancels the call if the call has a
function for that.  The caller always waits for the end of the call, and raises the interrupt then.  So no work
continues behind the program's back.

Code that runs in a worker must not use `threading` or `queue`, because gevent replaces their contents.  It does not
replace _thread.RLock and _queue.SimpleQueue.
"""
import _thread
import contextvars
import functools
import importlib
import operator
import os
import sys
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, Optional, TypeVar, Union, cast

from .codes import Code
from .errors import Error

if TYPE_CHECKING:
    from queue import Empty, SimpleQueue
    from threading import RLock
else:
    from _queue import Empty, SimpleQueue
    from _thread import RLock

__all__ = ["Call", "Empty", "PerProcess", "RLock", "SimpleQueue", "brief", "current_hub", "finalize",
           "finalize_in_background", "in_background", "in_callers_hub", "interruptible", "is_main_thread", "sleep",
           "start_in_background", "uninterrupted"]

Method = TypeVar("Method", bound=Callable[..., Any])
Value = TypeVar("Value")

# Further workers end after their job.  Busy ones have no limit: a lock's holder must never wait for a thread.
MAX_IDLE = 64
FORK_CHECK_SECONDS = 0.5  # A signal handler may fork while the caller waits.  No worker wakes the caller in the child.


class PerProcess(Generic[Value]):
    """A value that a forked child makes anew, because the parent's threads do not exist in the child.

    The process id tells whether there was a fork.  os.register_at_fork does not: uWSGI forks without telling Python.
    """

    def __init__(self, make: Callable[[], Value]) -> None:
        self._make = make
        self._values: dict[int, Value] = {}

    def get(self) -> Value:
        """Returns the value of this process."""
        pid = os.getpid()
        value = self._values.get(pid)
        return self._values.setdefault(pid, self._make()) if value is None else value

    def forget(self) -> None:
        """Drops the values of all processes."""
        self._values.clear()


# --- workers

# The inboxes of idle workers.
_idle: PerProcess[list[SimpleQueue[_Job]]] = PerProcess(list)
os.register_at_fork(after_in_child=_idle.forget)  # a descendant may get the id of a process that has ended
_is_worker = contextvars.ContextVar("txcoord.is_worker", default=False)
_callers_hub: contextvars.ContextVar[Any] = contextvars.ContextVar("txcoord.callers_hub", default=None)
_invoke = operator.methodcaller("__call__")


def _nothing() -> None:
    pass


class _Job:
    """A function that runs once, in the process that made the job.

    wake is called in the worker when the job has ended.
    """

    def __init__(self, function: Callable[[], Any], wake: Callable[[], object] = _nothing, hub: Any = None) -> None:
        self._functions = [function]  # the thread that takes the function from here runs it
        self._returned: list[Any] = []
        self._failures: list[BaseException] = []
        self._started = False
        self.pid = os.getpid()
        self.wake, self.hub = wake, hub
        # This is empty when the job has ended.  It is a list, so that the worker can change it without Python code.
        self.pending = [True]

    def start(self) -> bool:
        """Gives the job to a worker.  A caller that was interrupted in here calls it again.

        Returns False if there is no worker, because the program ends or has reached its limit of threads.
        """
        if not self._started:
            try:
                inbox = _idle.get().pop()
            except IndexError:
                inbox = SimpleQueue()
                if not _start_worker(inbox):
                    return False
            inbox.put(self)
            self._started = True
        return True

    def run_here(self) -> None:
        """Runs the job without a worker."""
        self._started = True
        if self.run():
            self.pending.clear()

    def run(self) -> bool:
        """Runs the function.  Returns False if another thread or process has that task."""
        if self.pid != os.getpid():
            return False
        try:
            function = self._functions.pop()
        except IndexError:
            return False
        try:
            self._returned.append(function())
        except BaseException as failure:
            self._failures.append(failure)
        return True

    def result(self) -> Any:
        """Returns or raises what the function did.  The job forgets it, so that no traceback keeps a lock alive."""
        if self._failures:
            raise self._failures.pop()
        return self._returned.pop()


def _start_worker(inbox: SimpleQueue[_Job]) -> bool:
    """Starts a real thread, for which Python does not wait at its exit.  Returns False if that is not possible."""
    start = _thread.start_new_thread
    if "gevent.monkey" in sys.modules:
        start = sys.modules["gevent.monkey"].get_original("_thread", "start_new_thread")
    try:
        start(_serve, (inbox,))
    except RuntimeError:
        return False
    return True


def _serve(inbox: SimpleQueue[_Job]) -> None:
    """The life of a worker."""
    _is_worker.set(True)
    idle = _idle.get()
    job: Optional[_Job] = inbox.get()
    while job is not None:
        _callers_hub.set(job.hub)
        steps: list[Callable[[], Any]] = [job.pending.clear, job.wake] if job.run() else []
        job = None  # the result of a caller that has gone is freed now
        if len(idle) < MAX_IDLE:
            idle.append(inbox)
            steps.append(inbox.get)
        else:
            steps.append(_nothing)
        # Python does not switch threads within `map`.  So the worker sleeps when its caller continues, and does not ask
        # for the interpreter's lock.  After a fork that Python does not see, the child would wait for ever for this
        # thread to take it.
        try:
            *_, job = map(_invoke, steps)
        except Exception:  # the wake has failed, because the caller's event loop is closed
            job = steps[-1]()


def in_background(function: Callable[[], object]) -> None:
    """Runs a function in a worker, without waiting for it.  Its exceptions are dropped."""
    job = _Job(function, hub=current_hub())
    if sys.is_finalizing() or not job.start():
        job.run_here()


def start_in_background(function: Callable[[], object]) -> bool:
    """The same, but returns False if there is no worker, and does not run the function then."""
    return not sys.is_finalizing() and _Job(function).start()


class Call:
    """A function that runs in a worker, and the function that cancels it.

    The caller calls advance until it returns True, sleeps in between until wake is called, and appends each exception
    that it gets meanwhile to interrupts.  Then it calls result.
    """

    def __init__(self, function: Callable[[], Any], cancel: Optional[Callable[[], None]], wake: Callable[[], object],
                 hub: Any = None) -> None:
        self._work = _Job(function, wake, hub)
        self._cancel = None if cancel is None else _Job(cancel, wake, hub)
        self.interrupts: list[BaseException] = []

    def advance(self) -> bool:
        """Starts the jobs that are due.  Returns True if nothing is left to wait for."""
        if self._work.pid != os.getpid():
            return True
        if not self._work.start():
            self._run_without_worker()
        if not self.interrupts or self._cancel is None:
            return not self._work.pending
        if not self._cancel.start():
            self._cancel.run_here()
        return not self._work.pending and not self._cancel.pending

    def _run_without_worker(self) -> None:
        """Transactions must still end, and locks must be released.  But an event loop must not wait for a lock."""
        if self._cancel is not None:
            self.interrupts.append(Error(Code.EIO,
                                         "the call was cancelled, because the process cannot start another thread"))
            self._cancel.run_here()
        self._work.run_here()

    def result(self) -> Any:
        """Returns or raises what the function did.  After an interrupt it raises the last interrupt instead, and the
        function's own error is the __context__."""
        try:
            if self._work.pending:
                raise Error(Code.EFORKED,
                            "the process forked during this call, which continues only in the parent process")
            return self._work.result()
        finally:
            del self.interrupts[:-1]
            if self.interrupts:
                raise self.interrupts.pop()


# --- callers that are the main thread or a greenlet


class _ThreadCall(Call):
    """A call whose caller blocks its thread."""

    def __init__(self, function: Callable[[], Any], cancel: Optional[Callable[[], None]]) -> None:
        self._wakes: SimpleQueue[None] = SimpleQueue()
        super().__init__(function, cancel, functools.partial(self._wakes.put, None))

    def _run_without_worker(self) -> None:
        self._work.run_here()

    def sleep(self) -> None:
        try:
            self._wakes.get(timeout=FORK_CHECK_SECONDS)
        except Empty:
            pass


class _GreenletCall(Call):
    """A call whose caller lets the other greenlets run."""

    def __init__(self, function: Callable[[], Any], cancel: Optional[Callable[[], None]], hub: Any) -> None:
        self._woken = importlib.import_module("gevent.event").Event()
        super().__init__(function, cancel, functools.partial(hub.loop.run_callback_threadsafe, self._woken.set), hub)

    def sleep(self) -> None:
        self._woken.wait(FORK_CHECK_SECONDS)
        self._woken.clear()


_Waitable = Union[_ThreadCall, _GreenletCall]


def current_hub() -> Any:
    """Returns gevent's event loop of this thread, or None.  gevent.get_hub would create one."""
    find = getattr(sys.modules.get("gevent._hub_local"), "get_hub_if_exists", None)
    return None if find is None else find()


def is_main_thread() -> bool:
    return _thread.get_native_id() == os.getpid()  # gevent and forks confuse threading.main_thread


def refuse_eventlet() -> None:
    if "eventlet.greenthread" not in sys.modules:
        return
    eventlet = sys.modules["eventlet"]
    if eventlet.patcher.already_patched or isinstance(eventlet.getcurrent(), eventlet.greenthread.GreenThread):
        raise Error(Code.EPROTO,
                    "txcoord does not work with eventlet, because a call that waits would stop all green threads: "
                    "use gevent, threads or asyncio")


def _new_call(function: Callable[[], Any], cancel: Optional[Callable[[], None]], is_brief: bool) -> Optional[_Waitable]:
    """Returns the call that suits the caller, or None if the caller can run the function itself."""
    if _is_worker.get() or sys.is_finalizing():
        return None
    refuse_eventlet()
    hub = None if is_brief else current_hub()
    if hub is None:
        return _ThreadCall(function, cancel) if is_main_thread() else None
    if sys.modules["gevent"].getcurrent() is hub:
        raise Error(Code.EPROTO,
                    "this call waits, which a signal handler or a callback in gevent's event loop must not do: "
                    "make the call in a greenlet, with gevent.spawn or gevent.signal_handler")
    return _GreenletCall(function, cancel, hub)


def _wait(call: _Waitable) -> None:
    while True:
        try:
            while not call.advance():
                call.sleep()
            return
        except (RecursionError, MemoryError):  # these are no interrupts, and would come again
            raise
        except BaseException as interrupt:
            call.interrupts += [interrupt]


def _wrap(method: Method, *, cancels: bool = False, is_brief: bool = False, leaves: bool = False,
          closes: bool = False) -> Method:
    @functools.wraps(method)
    def wrapper(self: Any, /, *arguments: Any, **more: Any) -> Any:
        call = None
        interrupts: list[BaseException] = []
        # The second try follows an interrupt that _wait could not catch: it came before _wait, or together with another
        # one.
        for is_last_try in (False, True):
            try:
                if leaves and self._leave_context() and call is None:
                    break
                if call is None:
                    call = _new_call(functools.partial(method, self, *arguments, **more), self.cancel if cancels
                                     else None, is_brief)
                if call is not None:
                    call.interrupts += interrupts
                    interrupts.clear()
                    _wait(call)
                break
            except BaseException as interrupt:
                if is_last_try:
                    raise
                interrupts += [interrupt]
        try:
            if call is not None:
                return call.result()
            if interrupts:
                raise interrupts.pop()
            return method(self, *arguments, **more)
        finally:
            if closes and not _is_worker.get():
                self._after_close()

    return cast(Method, wrapper)


def uninterrupted(method: Method) -> Method:
    """Decorates a method that runs to its end.  An interrupt is raised afterwards."""
    return _wrap(method)


def leaves_block(method: Method) -> Method:
    """The same, for an __exit__.  The object's method `_leave_context` runs first, in the caller's own context.  If it
    returns True, the block has nothing left to end, and needs no worker."""
    return _wrap(method, leaves=True)


def closes(method: Method) -> Method:
    """The same as uninterrupted.  The object's method `_after_close` follows, in the caller's own context."""
    return _wrap(method, closes=True)


def leaves_and_closes(method: Method) -> Method:
    """Combines leaves_block and closes."""
    return _wrap(method, leaves=True, closes=True)


def interruptible(method: Method) -> Method:
    """The same, but an interrupt also calls the object's method `cancel`, in another worker, to end the call early."""
    return _wrap(method, cancels=True)


def brief(method: Method) -> Method:
    """The same as uninterrupted, for a method that waits for no message and no driver.

    So it can be called in gevent's hub.
    """
    return _wrap(method, is_brief=True)


def finalize(function: Callable[[], object]) -> None:
    """Runs the work of a __del__.  A greenlet leaves it to a worker and does not wait, because __del__ would swallow
    its interrupts.  Every other thread does the work itself, because it may hold locks that a driver needs."""
    if sys.is_finalizing() or current_hub() is None:
        function()
    else:
        in_background(function)


def finalize_in_background(function: Callable[[], object], announce: Callable[[Callable[[str], None]], None]) -> None:
    """Runs the work of a __del__ in a worker, because __del__ must not block, and would swallow an interrupt.  announce
    first gets a function that waits for the end of that work."""
    running: SimpleQueue[None] = SimpleQueue()
    workers, pid = [], os.getpid()

    def work() -> None:
        workers.append(_thread.get_native_id())
        try:
            function()
        finally:
            running.put(None)

    def wait(_reason: str) -> None:
        if pid == os.getpid() and _thread.get_native_id() not in workers:
            running.put(running.get())

    if current_hub() is None:  # with gevent the work needs the caller's thread, which therefore must not block
        announce(wait)
    in_background(work)


def in_callers_hub(method: Method) -> Method:
    """Decorates a method that uses a connection of the program, and that a worker calls.

    A socket of gevent works only in its own thread.  So if a greenlet waits for the worker, the method runs in that
    greenlet's thread.  It gets a greenlet of its own there, so that the caller's interrupts cannot end a statement
    halfway.
    """
    @functools.wraps(method)
    def wrapper(*arguments: Any, **more: Any) -> Any:
        hub = _callers_hub.get()
        if hub is None:
            return method(*arguments, **more)
        job = _Job(functools.partial(method, *arguments, **more))
        ended: SimpleQueue[object] = SimpleQueue()
        hub.loop.run_callback_threadsafe(lambda: sys.modules["gevent"].spawn(job.run).rawlink(ended.put))
        ended.get()
        return job.result()

    return cast(Method, wrapper)


def sleep(seconds: float) -> None:
    """Does the same as time.sleep, and lets other greenlets run even if gevent has not patched that function."""
    if current_hub() is None:
        time.sleep(seconds)
    else:
        sys.modules["gevent"].sleep(seconds)
