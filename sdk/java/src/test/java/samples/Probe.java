package samples;

import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.stream.IntStream;
import raftframe.Event;
import raftframe.Host;
import raftframe.Program;
import raftframe.Service;

/** Does what only a whole process can show, for tests/rafts/test_java.py. With an argument, it is {@link Tally}. */
public record Probe(Host host, Object lock) implements Service {
    public static void main(String[] arguments) {
        if (arguments.length > 0) {
            Tally.main(arguments);
            return;
        }
        new Program()
                .nodes("a", "b")
                .events("sleep", "latch", "lock", "parallel", "assert")
                .calls()
                .runServices(host -> new Probe(host, new Object()));
    }

    @Override
    public boolean handle(Event event) {
        host.newExecutor(1).submit(() -> {
            switch (event.name()) {
                case "sleep" -> Thread.sleep(3_600_000);
                case "latch" -> new CountDownLatch(1).await();
                case "parallel" -> IntStream.range(0, 100).parallel().sum();
                case "lock" -> {
                    synchronized (lock) {
                        host.call("b", "slow", null, String.class).get();
                    }
                }
                default -> {
                    assert host == null : "on purpose";
                }
            }
            return null;
        });
        host.pass(Duration.ofDays(1));
        return true;
    }

    @Override
    public Object state() {
        return Map.of("now", Instant.now().toString());
    }
}
