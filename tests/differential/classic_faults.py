"""Classic faults of threads. A subclass named `Mended` follows each of them.

`THREADS` names the methods that run at the same time. A run is right if all end, and `result` is one of `RIGHT`.
A fault that is `BETWEEN_LINES` shows only if threads are switched there.
"""

import queue
import threading
import time


class Program:
    THREADS, BETWEEN_LINES = ("first", "second"), False

    def __init__(self):
        self.result, self.value = 0, 0
        self.lock, self.other = threading.Lock(), threading.Lock()


class LostUpdate(Program):
    THREADS, RIGHT = ("first", "first"), (2,)

    def first(self):
        old = self.result
        with self.lock:
            self.result = old + 1


class LostUpdateMended(LostUpdate):
    def first(self):
        with self.lock:
            self.result += 1


class CheckThenAct(Program):
    THREADS, RIGHT = ("first", "first"), (1,)

    def first(self):
        with self.lock:
            is_free = self.result == 0
        if is_free:
            with self.lock:
                self.result += 1


class CheckThenActMended(CheckThenAct):
    def first(self):
        with self.lock:
            if self.result == 0:
                self.result += 1


class LazyStart(Program):
    THREADS, RIGHT = ("first", "first"), (1,)

    def first(self):
        if not self.value:
            with self.lock:
                self.value, self.result = "made", self.result + 1


class LazyStartMended(LazyStart):
    def first(self):
        if not self.value:
            with self.lock:
                if not self.value:
                    self.value, self.result = "made", self.result + 1


class LockOrder(Program):
    RIGHT = (2,)

    def first(self):
        with self.lock, self.other:
            self.result += 1

    def second(self):
        with self.other, self.lock:
            self.result += 1


class LockOrderMended(LockOrder):
    second = LockOrder.first


class Philosophers(Program):
    THREADS, RIGHT = ("first", "second", "third"), (3,)

    def __init__(self):
        super().__init__()
        self.forks = [threading.Lock() for _ in range(3)]

    def eat(self, left, right):
        self.forks[left].acquire()
        self.forks[right].acquire()
        self.result += 1
        self.forks[right].release()
        self.forks[left].release()

    def first(self):
        self.eat(0, 1)

    def second(self):
        self.eat(1, 2)

    def third(self):
        self.eat(2, 0)


class PhilosophersMended(Philosophers):
    def third(self):
        self.eat(0, 2)


class SecondEntry(Program):
    RIGHT = (1, 2)

    def first(self):
        with self.lock:
            if self.result:
                self.second()

    def second(self):
        with self.lock:
            self.result += 1


class SecondEntryMended(SecondEntry):
    def __init__(self):
        super().__init__()
        self.lock = threading.RLock()


class ForgottenRelease(Program):
    RIGHT = (1,)

    def first(self):
        self.lock.acquire()
        if not self.result:
            return
        self.lock.release()

    def second(self):
        with self.lock:
            self.result = 1


class ForgottenReleaseMended(ForgottenRelease):
    def first(self):
        with self.lock:
            self.value = self.result


class JoinUnderLock(Program):
    THREADS, RIGHT = ("first",), (1,)

    def first(self):
        worker = threading.Thread(target=self.work)
        worker.start()
        with self.lock:
            worker.join()

    def work(self):
        with self.lock:
            self.result = 1


class JoinUnderLockMended(JoinUnderLock):
    def first(self):
        worker = threading.Thread(target=self.work)
        worker.start()
        worker.join()


class WithCondition(Program):
    def __init__(self):
        super().__init__()
        self.changed, self.items = threading.Condition(), []


class LostWakeup(WithCondition):
    RIGHT = (1,)

    def first(self):
        if not self.value:
            with self.changed:
                self.changed.wait()
        self.result = 1

    def second(self):
        with self.changed:
            self.value = 1
            self.changed.notify()


class LostWakeupMended(LostWakeup):
    def first(self):
        with self.changed:
            while not self.value:
                self.changed.wait()
        self.result = 1


class StolenWakeup(WithCondition):
    THREADS, RIGHT = ("first", "first", "second"), (2,)

    def first(self):
        with self.changed:
            if not self.items:
                self.changed.wait()
            self.result += self.items.pop()

    def second(self):
        for _ in range(2):
            with self.changed:
                self.items.append(1)
                self.changed.notify()


class StolenWakeupMended(StolenWakeup):
    def first(self):
        with self.changed:
            while not self.items:
                self.changed.wait()
            self.result += self.items.pop()


class SingleNotify(WithCondition):
    THREADS, RIGHT = ("first", "first", "second"), (2,)

    def first(self):
        with self.changed:
            while not self.value:
                self.changed.wait()
            self.result += 1

    def second(self):
        with self.changed:
            self.value = 1
            self.changed.notify()


class SingleNotifyMended(SingleNotify):
    def second(self):
        with self.changed:
            self.value = 1
            self.changed.notify_all()


class WithQueue(Program):
    def __init__(self):
        super().__init__()
        self.inbox = queue.Queue()


class EmptyThenGet(WithQueue):
    THREADS, RIGHT = ("first", "first"), (1,)

    def __init__(self):
        super().__init__()
        self.inbox.put(1)

    def first(self):
        if not self.inbox.empty():
            self.result = self.inbox.get_nowait()


class EmptyThenGetMended(EmptyThenGet):
    def first(self):
        try:
            self.result = self.inbox.get_nowait()
        except queue.Empty:
            return


class EarlyPublication(WithQueue):
    RIGHT = (1,)

    def first(self):
        job = {}
        self.inbox.put(job)
        job["size"] = 1

    def second(self):
        self.result = self.inbox.get()["size"]


class EarlyPublicationMended(EarlyPublication):
    def first(self):
        self.inbox.put({"size": 1})


class WorkersOutOfOrder(WithQueue):
    THREADS, RIGHT = ("first", "first"), ("new",)

    def __init__(self):
        super().__init__()
        self.inbox = queue.SimpleQueue()
        self.inbox.put("old")
        self.inbox.put("new")

    def first(self):
        self.result = self.inbox.get()


class WorkersOutOfOrderMended(WorkersOutOfOrder):
    def first(self):
        with self.lock:
            self.result = self.inbox.get()


class StaleOperand(WithQueue):
    """The old sum is in no variable while the thread waits."""

    RIGHT = (11,)

    def first(self):
        self.result = self.result + self.inbox.get()

    def second(self):
        self.result += 10
        self.inbox.put(1)


class StaleOperandMended(StaleOperand):
    def first(self):
        amount = self.inbox.get()
        self.result += amount


class SwappedQueue(WithQueue):
    RIGHT = (0,)

    def first(self):
        self.inbox.put(1)
        self.result += 1 - self.inbox.qsize() - self.value

    def second(self):
        old, self.inbox = self.inbox, queue.Queue()
        self.value = old.qsize()


class SwappedQueueMended(SwappedQueue):
    def first(self):
        with self.lock:
            SwappedQueue.first(self)

    def second(self):
        with self.lock:
            SwappedQueue.second(self)


class WithEvent(Program):
    def __init__(self):
        super().__init__()
        self.ready = threading.Event()


class EarlySignal(WithEvent):
    RIGHT = (1,)

    def first(self):
        self.ready.set()
        self.value = 1

    def second(self):
        self.ready.wait()
        self.result = self.value


class EarlySignalMended(EarlySignal):
    def first(self):
        self.value = 1
        self.ready.set()


class Pulse(WithEvent):
    RIGHT = (1,)

    def first(self):
        self.ready.wait()
        self.result = 1

    def second(self):
        self.ready.set()
        self.ready.clear()


class PulseMended(Pulse):
    def second(self):
        self.ready.set()


class IgnoredTimeout(WithEvent):
    RIGHT = (1, "late")

    def first(self):
        self.ready.wait(1)
        self.result = self.value

    def second(self):
        self.value = 1
        self.ready.set()


class IgnoredTimeoutMended(IgnoredTimeout):
    def first(self):
        self.result = self.value if self.ready.wait(1) else "late"


class SleepForOrder(Program):
    THREADS, RIGHT = ("first",), (1,)

    def first(self):
        threading.Thread(target=self.work).start()
        time.sleep(1)
        self.result = self.value

    def work(self):
        self.value = 1


class SleepForOrderMended(SleepForOrder):
    def first(self):
        worker = threading.Thread(target=self.work)
        worker.start()
        worker.join()
        self.result = self.value


class EarlyStart(Program):
    THREADS, RIGHT = ("first",), (1,)

    def first(self):
        threading.Thread(target=self.work).start()
        self.size = 1

    def work(self):
        self.result = self.size


class EarlyStartMended(EarlyStart):
    def first(self):
        self.size = 1
        threading.Thread(target=self.work).start()


class ChangeDuringLoop(Program):
    RIGHT = (2, 3)

    def __init__(self):
        super().__init__()
        self.peers = {"ann": 1, "bob": 1}

    def members(self):
        return self.peers

    def first(self):
        for _ in self.members():
            with self.lock:
                self.result += 1

    def second(self):
        with self.lock:
            self.peers["cy"] = 1


class ChangeDuringLoopMended(ChangeDuringLoop):
    def members(self):
        return list(self.peers)


class TornPair(Program):
    RIGHT = (0,)

    def __init__(self):
        super().__init__()
        self.left = self.right = 0

    def first(self):
        with self.lock:
            self.left += 1
        with self.lock:
            self.right -= 1

    def second(self):
        with self.lock:
            self.result = self.left + self.right


class TornPairMended(TornPair):
    def first(self):
        with self.lock:
            self.left, self.right = self.left + 1, self.right - 1


class TooManyPermits(Program):
    THREADS, RIGHT, PERMITS = ("first", "first"), (2,), 2

    def __init__(self):
        super().__init__()
        self.permits = threading.Semaphore(self.PERMITS)

    def first(self):
        with self.permits:
            old = self.result
            with self.lock:
                self.result = old + 1


class TooManyPermitsMended(TooManyPermits):
    PERMITS = 1


class SkippedWork(Program):
    THREADS, RIGHT = ("first", "first"), (2,)

    def first(self):
        if self.lock.acquire(blocking=False):
            with self.other:
                self.result += 1
            self.lock.release()


class SkippedWorkMended(SkippedWork):
    def first(self):
        with self.lock, self.other:
            self.result += 1


class ChangedAndBack(Program):
    """The ABA problem: an equal value is taken for proof that nothing has happened."""

    RIGHT = (0,)

    def __init__(self):
        super().__init__()
        self.version = 0

    def stamp(self):
        return self.value

    def first(self):
        stamp, version = self.stamp(), self.version
        with self.lock:
            self.result = int(self.stamp() == stamp and self.version != version)

    def second(self):
        for value in (1, 0):
            with self.lock:
                self.value, self.version = value, self.version + 1


class ChangedAndBackMended(ChangedAndBack):
    def stamp(self):
        return self.version


class NoLock(Program):
    THREADS, RIGHT, BETWEEN_LINES = ("first", "first"), (2,), True

    def first(self):
        old = self.result
        self.result = old + 1


class NoLockMended(NoLock):
    def first(self):
        with self.lock:
            old = self.result
            self.result = old + 1


class DifferentLocks(NoLockMended):
    THREADS = ("first", "second")

    def second(self):
        with self.other:
            old = self.result
            self.result = old + 1


class DifferentLocksMended(DifferentLocks):
    second = NoLockMended.first


class HalfMade(Program):
    RIGHT, BETWEEN_LINES = (0, 1), True

    def first(self):
        self.value = {"port": 80}
        self.value["size"] = 1

    def second(self):
        if self.value:
            self.result = self.value["size"]


class HalfMadeMended(HalfMade):
    def first(self):
        made = {"port": 80}
        made["size"] = 1
        self.value = made


class UseAfterClose(Program):
    RIGHT, BETWEEN_LINES = (0, 4), True

    def __init__(self):
        super().__init__()
        self.value = "open"

    def first(self):
        if self.value is not None:
            self.result = len(self.value)

    def second(self):
        self.value = None


class UseAfterCloseMended(UseAfterClose):
    def first(self):
        value = self.value
        if value is not None:
            self.result = len(value)
