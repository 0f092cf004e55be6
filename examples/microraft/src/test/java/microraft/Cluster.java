package microraft;

import io.microraft.RaftEndpoint;
import io.microraft.RaftNode;
import io.microraft.executor.RaftNodeExecutor;
import io.microraft.model.message.RaftMessage;
import io.microraft.statemachine.StateMachine;
import io.microraft.transport.Transport;
import java.time.Clock;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.function.BiPredicate;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/** Servers of MicroRaft without raftframe, through its public interfaces. They share one thread and one clock. */
final class Cluster extends Clock {
    record Name(String getId) implements RaftEndpoint {}

    /** Gets the receiver and the message. Other messages are lost. */
    BiPredicate<String, RaftMessage> arrives = (to, message) -> true;

    private final List<RaftEndpoint> founders;
    private final Map<String, Store.Disk> disks = new HashMap<>();
    private final Map<String, Member> members = new HashMap<>();
    private final TreeMap<Long, Deque<Runnable>> tasks = new TreeMap<>();
    private final Random random = new Random(1);
    private long nowMillis = 1_000_000;

    Cluster(String... names) {
        founders = Arrays.stream(names).<RaftEndpoint>map(Name::new).toList();
        Arrays.stream(names).forEach(this::start);
    }

    static String sender(RaftMessage message) {
        return (String) message.getSender().getId();
    }

    /** Starts a server from its disk. A running one crashes first. */
    void start(String name) {
        var member = new Member(name);
        members.put(name, member);
        var store = new Store(disks.computeIfAbsent(name, empty -> new Store.Disk()), Runnable::run);
        var builder = store.builder(new Name(name), founders).setClock(this).setRandom(random);
        member.node = builder.setExecutor(member).setTransport(member).setStateMachine(member).build();
        member.node.start();
    }

    RaftNode node(String name) {
        return members.get(name).node;
    }

    List<Object> commands(String name) {
        return members.get(name).commands;
    }

    int term(String name) {
        return node(name).getTerm().getTerm();
    }

    boolean leads(String name) {
        return new Name(name).equals(node(name).getTerm().getLeaderEndpoint());
    }

    /** Lets only the messages among these servers arrive. */
    void connect(String... names) {
        arrives = (to, message) -> List.of(names).containsAll(List.of(to, sender(message)));
    }

    /** Loses these messages too. */
    void lose(BiPredicate<String, RaftMessage> isLost) {
        arrives = arrives.and(isLost.negate());
    }

    /** Runs the servers until the condition holds, and returns false if it does not within ten minutes. */
    boolean runUntil(BooleanSupplier condition) {
        long end = nowMillis + TimeUnit.MINUTES.toMillis(10);
        while (!condition.getAsBoolean() && tasks.firstKey() <= end) {
            nowMillis = tasks.firstKey();
            Runnable task = tasks.get(nowMillis).poll();
            tasks.values().removeIf(Deque::isEmpty);
            task.run();
        }
        return condition.getAsBoolean();
    }

    /** Gives a leader a command, and checks whether it confirms it. */
    boolean confirms(String leader, String command) {
        var answer = node(leader).replicate(command);
        return runUntil(answer::isDone) && !answer.isCompletedExceptionally();
    }

    @Override
    public Instant instant() {
        return Instant.ofEpochMilli(nowMillis);
    }

    @Override
    public ZoneId getZone() {
        return ZoneOffset.UTC;
    }

    @Override
    public Clock withZone(ZoneId zone) {
        throw new UnsupportedOperationException();
    }

    private final class Member implements RaftNodeExecutor, Transport, StateMachine {
        private final String name;
        private List<Object> commands = new ArrayList<>();
        private RaftNode node;

        Member(String name) {
            this.name = name;
        }

        @Override
        public void execute(Runnable task) {
            schedule(task, 0, TimeUnit.SECONDS);
        }

        @Override
        public void submit(Runnable task) {
            execute(task);
        }

        @Override
        public void schedule(Runnable task, long delay, TimeUnit unit) {
            tasks.computeIfAbsent(nowMillis + unit.toMillis(delay), due -> new ArrayDeque<>()).add(() -> {
                if (members.get(name) == this) {
                    task.run();
                }
            });
        }

        @Override
        public void send(RaftEndpoint to, RaftMessage message) {
            if (arrives.test((String) to.getId(), message)) {
                node((String) to.getId()).handle(message);
            }
        }

        @Override
        public boolean isReachable(RaftEndpoint peer) {
            return true;
        }

        @Override
        public Object runOperation(long index, Object operation) {
            return !operation.equals("no-op") && commands.add(operation);
        }

        @Override
        public void takeSnapshot(long index, Consumer<Object> chunks) {
            chunks.accept(List.copyOf(commands));
        }

        @Override
        public void installSnapshot(long index, List<Object> chunks) {
            commands = new ArrayList<>((List<?>) chunks.get(0));
        }

        @Override
        public Object getNewTermOperation() {
            return "no-op";
        }
    }
}
