package raftframe;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.Semaphore;

/** A thread that runs only while its caller waits, like a coroutine. It holds the stack of a task that waits. */
final class Carrier {
    private static final Deque<Carrier> IDLE = new ArrayDeque<>();

    private final Semaphore resumed = new Semaphore(0);
    private final Semaphore suspended = new Semaphore(0);
    private final Thread thread = new Thread(null, this::work, "raftframe-task", 0, false);
    private Runnable task;

    /** Returns a carrier that begins the task when it is resumed. */
    static Carrier of(Runnable task) {
        Carrier carrier = IDLE.poll();
        if (carrier == null) {
            carrier = new Carrier();
            carrier.thread.setDaemon(true);
            carrier.thread.start();
        }
        carrier.task = task;
        return carrier;
    }

    /** Lets the task go on, and returns when it has ended or is suspended. */
    void resume() {
        Thread caller = Guard.running;
        Guard.enter(thread);
        resumed.release();
        suspended.acquireUninterruptibly();
        Guard.enter(caller);
        if (task == null) {
            IDLE.push(this);
        }
    }

    /** Returns to the caller of {@link #resume}. Only the task calls this. */
    void suspend() {
        suspended.release();
        resumed.acquireUninterruptibly();
    }

    private void work() {
        resumed.acquireUninterruptibly();
        while (true) {
            Guard.refuseChildThreads();
            task.run();
            task = null;
            suspend();
        }
    }
}
