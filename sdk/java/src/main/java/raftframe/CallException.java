package raftframe;

import java.io.IOException;

/** A call has no reply: its server has refused it, or no response has come in time. It may have taken effect. */
public final class CallException extends IOException {
    private static final long serialVersionUID = 1;

    /** Makes an exception whose message reaches the caller. */
    public CallException(String message) {
        super(message);
    }
}
