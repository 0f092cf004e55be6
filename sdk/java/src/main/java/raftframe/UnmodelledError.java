package raftframe;

/** A service does something that raftframe cannot model. The step fails, because its result would mean nothing. */
final class UnmodelledError extends Error {
    private static final long serialVersionUID = 1;

    UnmodelledError(String what, String wayOut) {
        super("raftframe cannot model " + what + "; " + wayOut);
    }

    @Override
    public String toString() {
        return getMessage();
    }
}
