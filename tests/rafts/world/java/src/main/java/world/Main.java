package world;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.*;
import raftframe.*;

/** The ticket office of test_world.py. The setting {@code row} selects a bug, and {@code fixed} its fix. */
public final class Main implements Service {
    private enum Seat { A, B, C, D }

    // A real crash would erase these.
    private static long winner;
    private static long lastTicket;

    // These are harmless: a metric and a lazily built constant.
    private static final AtomicLong CLAIMS = new AtomicLong();
    private static String soldOut;

    private final Host host;
    private final String row;
    private final boolean isFixed;
    private final long[] stored;
    private final ExecutorService clerk;
    private final Lock lock = new ReentrantLock();
    private final AtomicLong counter = new AtomicLong();
    private final List<Long> tickets = new ArrayList<>();
    private CompletableFuture<Long> reply = CompletableFuture.completedFuture(0L);
    private long sold;

    public static void main(String[] arguments) {
        var program = new Program().nodes("office", "ann").numberedEvents("buy").events("tick").calls().slowWrites();
        program.event(EventKind.of("restart").budget("restarts")).setting("fixed", false, true);
        program.setting("row", Arrays.stream(arguments).skip(1).toArray());
        (arguments[0].equals("faults") ? program.diskFaults() : program).runServices(Main::new);
    }

    Main(Host host) {
        this.host = host;
        row = host.start().setting("row").asString();
        isFixed = host.start().setting("fixed").asBoolean();
        stored = host.disk(long[].class, () -> new long[1]);
        sold = stored[0];
        clerk = host.newExecutor(1);
    }

    public boolean handle(Event event) {
        if (event.name().equals("tick")) {
            host.pass(Duration.ofSeconds(1));
        } else if (!event.name().equals("buy") || !host.start().node().equals("ann") || !reply.isDone()) {
            return false;
        } else if (row.equals("late_response")) {
            buyWithTimeout(event.number());
        } else if (row.startsWith("global")) {
            host.call("office", "claim", event.number() + 1, Long.class).thenAccept(tickets::add);
        } else {
            var ticket = host.call("office", "sell", 0, Long.class);
            (hasBug("refused_connection") ? ticket.exceptionally(error -> 0L) : ticket).thenAccept(tickets::add);
        }
        return true;
    }

    /** Lets the office confirm a ticket, and keeps it unconfirmed after a second. */
    private void buyWithTimeout(long ticket) {
        CompletableFuture<Long> own = reply = host.newFuture();
        host.call("office", "confirm", ticket, Long.class).thenAccept(value -> (isFixed ? own : reply).complete(value));
        own.completeOnTimeout(ticket, 1, TimeUnit.SECONDS).thenAccept(tickets::add);
    }

    public Object serve(Call call) throws Exception {
        return switch (row) {
            case "late_response" -> call.args();
            case "check_then_act" -> isFixed ? increment() : setSold(sold() + 1);
            case "explicit_lock" -> incrementUnderLock();
            case "atomics" -> isFixed ? counter.incrementAndGet() : getThenSet();
            case "global_vote", "global_counter" -> clerk.submit(() -> claim(call.args().asLong())).get();
            default -> clerk.submit(() -> issue(++sold)).get();
        };
    }

    /** Gives the only ticket to the first buyer. */
    private long claim(long buyer) throws CallException {
        System.out.println("claim " + CLAIMS.incrementAndGet());
        if (hasBug("global_counter")) {
            return ++lastTicket;
        } else if (!isFixed && (winner == 0 || winner == buyer)) {
            winner = buyer;
            return 1;
        } else if (isFixed && sold++ == 0) {
            save(1);
            return 1;
        }
        soldOut = soldOut == null ? String.join(" ", "sold", "out") : soldOut;
        throw new CallException(soldOut);
    }

    private synchronized long sold() {
        return sold;
    }

    private synchronized long setSold(long count) {
        return sold = count;
    }

    private long increment() {
        synchronized (this) {
            return setSold(sold() + 1);
        }
    }

    private long getThenSet() {
        long ticket = counter.get() + 1;
        counter.set(ticket);
        return ticket;
    }

    private long incrementUnderLock() {
        lock.lock();
        long ticket = sold() + 1;
        if (!isFixed) {
            lock.unlock();
            lock.lock();
        }
        setSold(ticket);
        lock.unlock();
        return ticket;
    }

    private long issue(long ticket) throws Exception {
        switch (row) {
            case "refused_connection" -> {}
            case "clock_over_sleep", "clock_over_restart" -> {
                Thread.sleep(hasBug("clock_over_sleep") ? 400 : 1000);
                return hasBug("clock_over_restart") ? System.nanoTime() : System.currentTimeMillis() / 1000;
            }
            case "iteration_order", "identity_hashes" -> {
                save(ticket);
                return ticket / 4 * 4 + seats().get((int) ticket % 4);
            }
            case "real_file" -> Files.writeString(Path.of(System.getenv("WORLD_FILE")), "");
            case "real_socket" -> new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1")).close();
            default -> save(ticket);
        }
        return ticket;
    }

    private List<Integer> seats() {
        Set<Seat> hashed = new HashSet<>();
        List.of(Seat.values()).forEach(hashed::add);
        var seats = row.equals("identity_hashes") ? hashed.stream().map(Seat::ordinal) : Set.of(0, 1, 2, 3).stream();
        return (isFixed ? seats.sorted() : seats).toList();
    }

    private void save(long ticket) {
        if (hasBug("surviving_write")) {
            host.write(() -> stored[0] = stored[0] < ticket ? 0 : stored[0]); // Pending writes end in any order.
        }
        var write = host.tryWrite(() -> stored[0] = Math.max(stored[0], ticket));
        try {
            if (!hasBug("lost_write")) {
                write.join();
            }
        } catch (CompletionException failure) {
            if (row.equals("fail_stop")) {
                host.fail(failure);
            } else if (!hasBug("failing_write")) {
                throw failure;
            }
        }
    }

    private boolean hasBug(String name) {
        return row.equals(name) && !isFixed;
    }

    public Object state() {
        return Map.of("tickets", tickets, "stored", stored[0]);
    }
}
