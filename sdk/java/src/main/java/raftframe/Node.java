package raftframe;

/** A plain state machine in one run. Code with tasks, timers or calls is a {@link Service}. */
public interface Node {
    /**
     * Reacts to an event. The first one is {@code start}.
     *
     * @return false if the event is impossible now. To ignore a message is possible.
     */
    boolean handle(Event event, Step step) throws Exception;

    /** Returns the fields that properties and traces read: a record, a map, or a {@link Json#object}. */
    Object state();

    /** Returns all else that the next steps depend on. Sampled runs do not ask for it, so it may be slow. */
    default Object details() {
        return null;
    }

    /** Releases what the node holds, when it is dropped or has failed. */
    default void close() {}
}
