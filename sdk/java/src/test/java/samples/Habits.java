package samples;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDateTime;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.function.LongSupplier;
import java.util.function.Supplier;
import raftframe.Host;

/** Uses the JDK as ordinary code does. Each method is one event of {@link AgentTest}. */
public final class Habits {
    private Habits() {}

    public static void clocks(Host host) {
        LongSupplier nanos = System::nanoTime;
        long before = nanos.getAsLong();
        host.pass(Duration.ofSeconds(5));
        host.output(System.nanoTime() - before);
        host.output(System.currentTimeMillis() == host.clock().millis());
        host.output(Instant.now().toString());
        host.output(LocalDateTime.now(Clock.systemUTC()).toString());
    }

    public static void random(Host host) {
        host.output(new Random().nextLong());
        host.output(Math.random());
    }

    public static void waits(Host host) {
        var plain = new CompletableFuture<String>();
        Callable<String> get = plain::get;
        var pool = host.newExecutor(4);
        pool.execute(() -> host.output(plain.join()));
        pool.submit(get);
        pool.submit(() -> {
            Thread.sleep(30_000);
            Thread.sleep(Duration.ofSeconds(30));
            SECONDS.sleep(60);
            return plain.complete(Instant.now().toString());
        });
        new CompletableFuture<>().orTimeout(1, SECONDS).whenComplete((value, thrown) -> host.output("timeout"));
        host.pass(Duration.ofHours(1));
    }

    public static void swallows(Host host) {
        CompletableFuture.allOf(CompletableFuture.runAsync(() -> Integer.parseInt("bug"), host.newExecutor(1)));
    }

    public static void callback(Host host) {
        var plain = new CompletableFuture<String>();
        plain.thenApply(Integer::parseInt);
        plain.complete("bug");
    }

    public static void lateCallback(Host host) {
        CompletableFuture.completedFuture("bug").whenComplete((text, thrown) -> Integer.parseInt(text));
    }

    public static void referredCallback(Host host) {
        Supplier<CompletableFuture<String>> make = CompletableFuture::new;
        var plain = make.get();
        plain.thenApply(Integer::parseInt);
        plain.complete("bug");
    }

    public static void rejects(Host host) {
        var other = new CompletableFuture<String>();
        other.thenRun(() -> host.output("done"));
        other.completeExceptionally(new IllegalStateException("not the leader"));
        CompletableFuture.completedFuture("a").thenCompose(_ -> CompletableFuture.failedFuture(new Exception()));
        CompletableFuture.completedFuture("bug").thenApply(Integer::parseInt).exceptionally(_ -> 0);
    }

    public static void inspects(Host host) {
        host.newExecutor(1).execute(() -> {
            Future<Integer> parsed;
            try (var own = host.newExecutor(1)) {
                parsed = own.submit(() -> Integer.parseInt("bug"));
            }
            host.output(parsed.exceptionNow().getClass().getSimpleName());
        });
    }

    public static void date(Host host) {
        LocalDateTime.now();
    }

    public static void uuid(Host host) {
        UUID.randomUUID();
    }

    public static void latch(Host host) throws Exception {
        new CountDownLatch(1).await(1, SECONDS);
    }

    public static void file(Host host) throws Exception {
        Files.writeString(Path.of("target", "refused"), "");
    }

    public static void socket(Host host) throws Exception {
        new Socket().close();
    }
}
