package raftframe;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BiConsumer;

/** A future whose waits, timeouts and asynchronous stages belong to a scheduler. So do those that derive from it. */
class SimulatedFuture<T> extends CompletableFuture<T> {
    final Scheduler scheduler;
    private boolean isRead;

    SimulatedFuture(Scheduler scheduler) {
        this.scheduler = scheduler;
        scheduler.watch(this);
    }

    /**
     * Fails the step if this future holds an exception that nobody has looked at. A call that has failed, a timeout and
     * an interrupt are no bugs. Returns true if the future needs no further look.
     */
    final boolean reportIfDone() {
        if (isRead || !isDone() || isCancelled()) {
            return isRead || isDone();
        }
        try {
            super.join();
        } catch (CompletionException wrapped) {
            Throwable cause = Failures.unwrap(wrapped);
            if (!(cause instanceof CallException
                    || cause instanceof TimeoutException
                    || cause instanceof CancellationException
                    || cause instanceof InterruptedException
                    || PlainFuture.isRejection(cause))) {
                scheduler.fail(cause);
            }
        }
        return true;
    }

    @Override
    public <U> CompletableFuture<U> newIncompleteFuture() {
        isRead = true; // The next stage gets the exception.
        return new SimulatedFuture<>(scheduler);
    }

    @Override
    public CompletableFuture<T> toCompletableFuture() {
        isRead = true; // The method thenCompose passes the exception on.
        return this;
    }

    @Override
    public boolean isCompletedExceptionally() {
        isRead = true;
        return super.isCompletedExceptionally();
    }

    @Override
    public Throwable exceptionNow() {
        isRead = true;
        return super.exceptionNow();
    }

    @Override
    public State state() {
        isRead = true;
        return super.state();
    }

    @Override
    public CompletableFuture<T> whenComplete(BiConsumer<? super T, ? super Throwable> action) {
        return super.whenComplete(reporting(action)).toCompletableFuture();
    }

    @Override
    public CompletableFuture<T> whenCompleteAsync(BiConsumer<? super T, ? super Throwable> action) {
        return whenCompleteAsync(action, defaultExecutor());
    }

    @Override
    public CompletableFuture<T> whenCompleteAsync(BiConsumer<? super T, ? super Throwable> action, Executor executor) {
        return super.whenCompleteAsync(reporting(action), executor).toCompletableFuture();
    }

    @Override
    public Executor defaultExecutor() {
        return scheduler.background();
    }

    @Override
    public T get() throws InterruptedException, ExecutionException {
        isRead = true;
        scheduler.await(this, Scheduler.FOREVER);
        return super.get();
    }

    @Override
    public T get(long timeout, TimeUnit unit) throws InterruptedException, ExecutionException, TimeoutException {
        isRead = true;
        if (!scheduler.await(this, unit.toNanos(timeout))) {
            throw new TimeoutException();
        }
        return super.get();
    }

    @Override
    public T join() {
        isRead = true;
        awaitUninterruptibly(scheduler, this);
        return super.join();
    }

    @Override
    public CompletableFuture<T> orTimeout(long timeout, TimeUnit unit) {
        unlessDone(scheduler, this, unit.toNanos(timeout), () -> completeExceptionally(new TimeoutException()));
        return this;
    }

    @Override
    public CompletableFuture<T> completeOnTimeout(T value, long timeout, TimeUnit unit) {
        unlessDone(scheduler, this, unit.toNanos(timeout), () -> complete(value));
        return this;
    }

    static void awaitUninterruptibly(Scheduler scheduler, CompletableFuture<?> future) {
        boolean isInterrupted = false;
        while (!future.isDone()) {
            try {
                scheduler.await(future, Scheduler.FOREVER);
            } catch (InterruptedException _) {
                isInterrupted = true;
            }
        }
        if (isInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    static void unlessDone(Scheduler scheduler, CompletableFuture<?> future, long delayNanos, Runnable action) {
        scheduler.after(delayNanos, () -> {
            if (!future.isDone()) {
                scheduler.background().execute(action);
            }
        });
    }

    /** The action has seen the exception of this future. One of its own is a finding. */
    private BiConsumer<T, Throwable> reporting(BiConsumer<? super T, ? super Throwable> action) {
        return (value, thrown) -> {
            try {
                action.accept(value, thrown);
            } catch (RuntimeException | Error own) {
                scheduler.fail(own);
                throw own;
            }
        };
    }
}
