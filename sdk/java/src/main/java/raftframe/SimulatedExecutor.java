package raftframe;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Deque;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.AbstractExecutorService;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Delayed;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.RunnableFuture;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** A pool of simulated threads with the default policies of {@code ScheduledThreadPoolExecutor}. */
final class SimulatedExecutor extends AbstractExecutorService implements ScheduledExecutorService {
    private final Scheduler scheduler;
    private final int threads;
    private final List<Scheduler.Job> active = new ArrayList<>(); // Each has one of the threads.
    private final Deque<Runnable> queue = new ArrayDeque<>();
    private final List<Task<?>> delayed = new ArrayList<>();
    private final CompletableFuture<Void> termination = new CompletableFuture<>();
    private boolean isShutdown;

    SimulatedExecutor(Scheduler scheduler, int threads) {
        this.scheduler = scheduler;
        this.threads = threads;
    }

    @Override
    public void execute(Runnable task) {
        checkOpen();
        enqueue(Objects.requireNonNull(task));
    }

    @Override
    public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
        return schedule(Executors.callable(task), delay, unit);
    }

    @Override
    public <T> ScheduledFuture<T> schedule(Callable<T> task, long delay, TimeUnit unit) {
        checkOpen();
        return new Task<>(task, 0, false).runAfter(unit.toNanos(delay));
    }

    @Override
    public ScheduledFuture<?> scheduleAtFixedRate(Runnable task, long delay, long period, TimeUnit unit) {
        return repeat(task, unit.toNanos(delay), unit.toNanos(period), true);
    }

    @Override
    public ScheduledFuture<?> scheduleWithFixedDelay(Runnable task, long delay, long period, TimeUnit unit) {
        return repeat(task, unit.toNanos(delay), unit.toNanos(period), false);
    }

    @Override
    public <T> List<Future<T>> invokeAll(Collection<? extends Callable<T>> tasks, long timeout, TimeUnit unit)
            throws InterruptedException {
        List<Task<T>> started = submitAll(tasks);
        try {
            scheduler.await(CompletableFuture.allOf(started.toArray(Task<?>[]::new)), unit.toNanos(timeout));
            return new ArrayList<>(started);
        } finally {
            started.forEach(task -> task.cancel(true));
        }
    }

    @Override
    public <T> T invokeAny(Collection<? extends Callable<T>> tasks) throws InterruptedException, ExecutionException {
        try {
            return invokeAny(tasks, Scheduler.FOREVER, TimeUnit.NANOSECONDS);
        } catch (TimeoutException endOfTime) {
            throw new ExecutionException(endOfTime);
        }
    }

    @Override
    public <T> T invokeAny(Collection<? extends Callable<T>> tasks, long timeout, TimeUnit unit)
            throws InterruptedException, ExecutionException, TimeoutException {
        if (tasks.isEmpty()) {
            throw new IllegalArgumentException("invokeAny needs a task");
        }
        List<Task<T>> started = submitAll(tasks);
        var first = new SimulatedFuture<T>(scheduler);
        started.forEach(task -> task.whenComplete((value, thrown) -> {
            if (thrown == null) {
                first.complete(value);
            } else if (started.stream().allMatch(Task::isCompletedExceptionally)) {
                first.completeExceptionally(thrown);
            }
        }));
        try {
            return first.get(timeout, unit);
        } finally {
            started.forEach(task -> task.cancel(true));
        }
    }

    @Override
    public void shutdown() {
        isShutdown = true;
        delayed.stream().filter(task -> task.periodNanos > 0).toList().forEach(task -> task.cancel(false));
        dispatch();
    }

    @Override
    public List<Runnable> shutdownNow() {
        List<Runnable> left = new ArrayList<>(queue);
        left.addAll(delayed);
        delayed.forEach(task -> scheduler.cancel(task.timer));
        delayed.clear();
        queue.clear();
        active.forEach(scheduler::interrupt);
        shutdown();
        return left;
    }

    @Override
    public boolean isShutdown() {
        return isShutdown;
    }

    @Override
    public boolean isTerminated() {
        return termination.isDone();
    }

    @Override
    public boolean awaitTermination(long timeout, TimeUnit unit) throws InterruptedException {
        return scheduler.await(termination, unit.toNanos(timeout));
    }

    @Override
    protected <T> RunnableFuture<T> newTaskFor(Callable<T> task) {
        return new Task<>(task, 0, false);
    }

    @Override
    protected <T> RunnableFuture<T> newTaskFor(Runnable task, T result) {
        return newTaskFor(Executors.callable(task, result));
    }

    private <T> List<Task<T>> submitAll(Collection<? extends Callable<T>> tasks) {
        checkOpen();
        return tasks.stream()
                .map(task -> new Task<T>(task, 0, false).runAfter(0))
                .toList();
    }

    private ScheduledFuture<?> repeat(Runnable task, long delayNanos, long periodNanos, boolean hasFixedRate) {
        if (periodNanos <= 0) {
            throw new IllegalArgumentException("a period must be positive, but is " + periodNanos + " ns");
        }
        checkOpen();
        return new Task<>(Executors.callable(task), periodNanos, hasFixedRate).runAfter(delayNanos);
    }

    private void checkOpen() {
        scheduler.checkThread();
        if (isShutdown) {
            throw new RejectedExecutionException("the executor is shut down");
        }
    }

    private void enqueue(Runnable task) {
        scheduler.noteActivity();
        queue.add(task);
        dispatch();
    }

    /** Gives each free thread the next task. */
    private void dispatch() {
        while (active.size() < threads && !queue.isEmpty()) {
            Runnable task = queue.poll();
            var job = new Scheduler.Job(() -> {
                task.run(); // An exception ends the whole life.
                active.remove(scheduler.running());
                dispatch();
            });
            active.add(job);
            scheduler.submit(job);
        }
        if (isShutdown && active.isEmpty() && delayed.isEmpty()) {
            termination.complete(null);
        }
    }

    private final class Task<T> extends SimulatedFuture<T> implements RunnableFuture<T>, ScheduledFuture<T> {
        private final Callable<T> body;
        private final long periodNanos;
        private final boolean hasFixedRate;
        private long dueNanos;
        private Scheduler.Timer timer;
        private Scheduler.Job job;

        Task(Callable<T> body, long periodNanos, boolean hasFixedRate) {
            super(SimulatedExecutor.this.scheduler);
            this.body = Objects.requireNonNull(body);
            this.periodNanos = periodNanos;
            this.hasFixedRate = hasFixedRate;
        }

        Task<T> runAfter(long delayNanos) {
            return runAt(Scheduler.later(scheduler.nowNanos(), delayNanos));
        }

        private Task<T> runAt(long nanos) {
            dueNanos = nanos;
            if (dueNanos <= scheduler.nowNanos()) {
                enqueue(this);
                return this;
            }
            delayed.add(this);
            timer = scheduler.after(dueNanos - scheduler.nowNanos(), () -> {
                delayed.remove(this);
                enqueue(this);
            });
            return this;
        }

        @Override
        public void run() {
            if (isDone() || (isShutdown && periodNanos > 0 && cancel(false))) {
                return;
            }
            job = scheduler.running();
            try {
                T result = body.call();
                if (periodNanos == 0) {
                    complete(result);
                } else if (isShutdown) {
                    cancel(false);
                } else if (!isDone()) {
                    runAt(Scheduler.later(hasFixedRate ? dueNanos : scheduler.nowNanos(), periodNanos));
                }
            } catch (Throwable thrown) {
                scheduler.markFailedWrite(thrown);
                completeExceptionally(thrown);
            } finally {
                job = null;
            }
        }

        @Override
        public boolean cancel(boolean mayInterrupt) {
            if (isDone()) {
                return false;
            }
            if (mayInterrupt && job != null) {
                scheduler.interrupt(job);
            }
            if (delayed.remove(this)) {
                scheduler.cancel(timer);
                dispatch();
            }
            return super.cancel(mayInterrupt);
        }

        @Override
        public long getDelay(TimeUnit unit) {
            return unit.convert(dueNanos - scheduler.nowNanos(), TimeUnit.NANOSECONDS);
        }

        @Override
        public int compareTo(Delayed other) {
            return Long.compare(getDelay(TimeUnit.NANOSECONDS), other.getDelay(TimeUnit.NANOSECONDS));
        }
    }
}
