package raftframe;

import java.util.Collections;
import java.util.Objects;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.CompletableFuture;

/**
 * The class that {@link Agent} puts in the place of {@code CompletableFuture}, so that the exception of a callback is
 * reported. It belongs to no node, because a static field may hold it. Only the library uses this class.
 */
public class PlainFuture<T> extends CompletableFuture<T> {
    private static final Set<Throwable> REJECTIONS =
            Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));

    /** Makes an incomplete future. */
    public PlainFuture() {}

    /** Does what the method of the superclass does. */
    public static <U> CompletableFuture<U> completedFuture(U value) {
        var future = new PlainFuture<U>();
        future.complete(value);
        return future;
    }

    /** Does what the method of the superclass does. */
    public static <U> CompletableFuture<U> failedFuture(Throwable failure) {
        var future = new PlainFuture<U>();
        future.completeExceptionally(failure);
        return future;
    }

    /** Checks whether code has failed such a future on purpose. Libraries do so to refuse a request. */
    static boolean isRejection(Throwable cause) {
        return REJECTIONS.contains(cause);
    }

    @Override
    public boolean completeExceptionally(Throwable failure) {
        REJECTIONS.add(Failures.unwrap(Objects.requireNonNull(failure)));
        return super.completeExceptionally(failure);
    }

    @Override
    public <U> CompletableFuture<U> newIncompleteFuture() {
        Host host = StandIns.host();
        return host == null ? new PlainFuture<>() : host.newFuture();
    }
}
