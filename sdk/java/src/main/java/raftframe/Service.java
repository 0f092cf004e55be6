package raftframe;

/**
 * One life of a node with tasks, timers and calls, from its start to its crash.
 *
 * <p>One task runs at a time, until it ends or waits. A step ends when no task can go on.
 */
public interface Service {
    /** Starts a service, at first and after each crash. */
    @FunctionalInterface
    interface Factory {
        /** Returns a service that takes all it needs from the host. */
        Service start(Host host) throws Exception;
    }

    /**
     * Reacts to a message, or to an event of the program other than {@code restart}. It may submit tasks and let time
     * pass. It cannot wait for another node.
     *
     * @return false if the event is impossible now. A message and a lost connection are always possible.
     */
    boolean handle(Event event) throws Exception;

    /**
     * Answers a call, in a task of its own that may wait.
     *
     * @return the reply, or a {@code CompletionStage} of it
     * @throws CallException to let the call fail at the caller. Any other exception is a finding.
     */
    default Object serve(Call call) throws Exception {
        throw new UnsupportedOperationException(
                getClass().getName() + " gets the call " + call.method() + "; override Service.serve");
    }

    /** Returns the fields that properties and traces read. No task runs meanwhile, so it must take no lock. */
    Object state();
}
