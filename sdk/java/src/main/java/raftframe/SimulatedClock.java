package raftframe;

import java.time.Clock;
import java.time.Instant;
import java.time.ZoneId;
import java.util.function.Supplier;

/** A clock that asks a function for the time. */
final class SimulatedClock extends Clock {
    /** The first instant of a node. It is long after 1970, because code often takes the time 0 for "long ago". */
    static final Instant BEGINNING = Instant.ofEpochSecond(946_684_800);

    private final Supplier<Instant> now;
    private final ZoneId zone;

    SimulatedClock(Supplier<Instant> now, ZoneId zone) {
        this.now = now;
        this.zone = zone;
    }

    @Override
    public Instant instant() {
        return now.get();
    }

    @Override
    public ZoneId getZone() {
        return zone;
    }

    @Override
    public Clock withZone(ZoneId other) {
        return new SimulatedClock(now, other);
    }
}
