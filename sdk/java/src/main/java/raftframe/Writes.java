package raftframe;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;

/** The writes of one life that wait for a slow disk. */
final class Writes {
    private static final int MOST_CAUSES = 100; // Causes can form a cycle.

    private record Write(Runnable change, CompletableFuture<Void> done, boolean canFail) {}

    private static final class WriteFailedException extends IOException {
        private static final long serialVersionUID = 1;

        WriteFailedException() {
            super("simulated disk: input/output error");
        }
    }

    private final Scheduler scheduler;
    private final List<Write> pending = new ArrayList<>(); // The oldest is first.

    Writes(Scheduler scheduler) {
        this.scheduler = scheduler;
    }

    /** Checks whether the event {@code fail write} has caused the exception. */
    static boolean hasCaused(Throwable failure) {
        for (int depth = 0; failure != null && depth < MOST_CAUSES; depth++, failure = failure.getCause()) {
            if (failure instanceof WriteFailedException) {
                return true;
            }
        }
        return false;
    }

    void add(Runnable change, CompletableFuture<Void> done, boolean canFail) {
        pending.add(new Write(change, done, canFail));
    }

    int count() {
        return pending.size();
    }

    /** Makes one write durable, and returns false if none is pending. */
    boolean finishOne() {
        if (pending.isEmpty()) {
            return false;
        }
        Write write = pending.remove(scheduler.choose(pending.size()));
        write.change().run();
        scheduler.background().execute(() -> write.done().complete(null));
        return true;
    }

    /** Fails one write, and returns false if none can fail. */
    boolean failOne() {
        List<Write> fallible = pending.stream().filter(Write::canFail).toList();
        if (fallible.isEmpty()) {
            return false;
        }
        Write write = fallible.get(scheduler.choose(fallible.size()));
        pending.remove(write);
        scheduler.background().execute(() -> write.done().completeExceptionally(new WriteFailedException()));
        return true;
    }

    /** Makes the writes durable that survive a crash. No writer learns of that. */
    void crash(BooleanSupplier survives) {
        for (Write write : List.copyOf(pending)) {
            if (survives.getAsBoolean()) {
                write.change().run();
            }
        }
    }
}
