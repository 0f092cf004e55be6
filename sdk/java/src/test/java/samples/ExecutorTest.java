package samples;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static raftframe.Run.outputs;

import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import raftframe.Host;
import raftframe.Run;

class ExecutorTest {
    private final Run run = new Run();

    @AfterEach
    void close() {
        run.close();
    }

    private static Runnable saying(Host host, String text) {
        return () -> host.output(text + "@" + host.clock().instant().getEpochSecond() % 100);
    }

    private static Callable<String> sleeping(Host host, int seconds, String text) {
        return () -> {
            try {
                host.sleep(Duration.ofSeconds(seconds));
                saying(host, text).run();
                return text;
            } catch (InterruptedException interrupt) {
                saying(host, "interrupted").run();
                throw interrupt;
            }
        };
    }

    private static String race(long seed, String order, int threads) {
        try (var one = new Run(seed, order, false)) {
            return outputs(one.step(host -> {
                var executor = host.newExecutor(threads);
                List.of("a", "b", "c").forEach(name -> executor.execute(() -> host.output(name)));
            }));
        }
    }

    private static Set<String> races(String order, int threads) {
        Set<String> found = new HashSet<>();
        for (int seed = 0; seed < 60; seed++) {
            assertEquals(race(seed, order, threads), race(seed, order, threads));
            found.add(race(seed, order, threads));
        }
        return found;
    }

    @Test
    void theSeedDrawsEachOrderThatThePoolAllowsAndNoOther() {
        assertEquals(Set.of("a b c"), races("fixed", 3));
        assertEquals(Set.of("a b c"), races("drawn", 1));
        assertEquals(Set.of("a b c", "a c b", "b a c", "b c a"), races("drawn", 2));
        assertEquals(6, races("drawn", 3).size());
    }

    @Test
    void timersRunInTheirOrderOnlyWhenTimePasses() {
        var scheduled = run.step(host -> {
            var executor = host.newExecutor(1);
            executor.schedule(saying(host, "late"), 9, SECONDS);
            executor.schedule(saying(host, "early"), 2, SECONDS);
            executor.schedule(saying(host, "cancelled"), 1, SECONDS).cancel(false);
            executor.schedule(saying(host, "never"), Long.MAX_VALUE, SECONDS);
        });

        assertEquals("", outputs(scheduled));
        assertEquals("early@2", outputs(run.step(host -> host.pass(Duration.ofSeconds(8)))));
        assertEquals("late@9", outputs(run.step(host -> host.pass(Duration.ofDays(1)))));
    }

    @Test
    void timeStopsWhenItIsEnough() {
        var answer = run.step(host -> {
            host.newExecutor(1).schedule(() -> host.send("b", 1), 3, SECONDS);
            host.pass(Duration.ofSeconds(10), host::hasSent);
            saying(host, "now").run();
        });

        assertEquals("now@3", outputs(answer));
    }

    @Test
    void aFixedRateCatchesUpAfterAPauseAndAFixedDelayDoesNot() {
        var answer = run.step(host -> {
            host.newExecutor(1).scheduleAtFixedRate(saying(host, "rate"), 2, 2, SECONDS);
            host.newExecutor(1).scheduleWithFixedDelay(saying(host, "delay"), 2, 2, SECONDS);
            host.pause(Duration.ofSeconds(5));
            host.pass(Duration.ofSeconds(2));
        });

        assertEquals("rate@5 delay@5 rate@5 rate@6 delay@7", outputs(answer));
    }

    @Test
    void aTaskThatWaitsKeepsItsThreadFromTheNextOne() {
        var answer = run.step(host -> {
            var executor = host.newExecutor(1);
            executor.submit(sleeping(host, 3, "first"));
            executor.execute(saying(host, "second"));
            host.newExecutor(1).execute(saying(host, "other"));
            host.pass(Duration.ofSeconds(5));
        });

        assertEquals("other@0 first@3 second@3", outputs(answer));
    }

    @Test
    void aTimedWaitEndsInSimulatedTime() {
        var answer = run.step(host -> {
            host.newExecutor(1).execute(() -> {
                assertThrows(TimeoutException.class, () -> host.newFuture().get(40, SECONDS));
                saying(host, "get").run();
            });
            host.newFuture()
                    .orTimeout(50, SECONDS)
                    .whenComplete((value, thrown) -> saying(host, "or").run());
            host.newFuture().completeOnTimeout(1, 60, SECONDS).thenRunAsync(saying(host, "on"));
            host.pass(Duration.ofMinutes(1));
        });

        assertEquals("get@40 or@50 on@60", outputs(answer));
    }

    @Test
    void cancellingInterruptsATaskThatWaits() {
        var answer = run.step(host -> {
            Future<?> task = host.newExecutor(1).submit(sleeping(host, 9, "woke"));
            host.pass(Duration.ofSeconds(1));
            task.cancel(true);
            host.pass(Duration.ofSeconds(20));
        });

        assertEquals("interrupted@1", outputs(answer));
    }

    @Test
    void shutdownEndsPeriodicTasksAndLetsDelayedOnesRun() {
        var answer = run.step(host -> {
            var executor = host.newExecutor(1);
            executor.scheduleAtFixedRate(saying(host, "periodic"), 1, 1, SECONDS);
            executor.schedule(saying(host, "delayed"), 3, SECONDS);
            executor.shutdown();
            assertThrows(RejectedExecutionException.class, () -> executor.execute(() -> {}));
            host.newExecutor(1).submit(() -> {
                assertTrue(executor.awaitTermination(9, SECONDS));
                saying(host, "terminated").run();
                return null;
            });
            host.pass(Duration.ofSeconds(10));
        });

        assertEquals("delayed@3 terminated@3", outputs(answer));
    }

    @Test
    void shutdownNowInterruptsAndReturnsWhatIsLeft() {
        var answer = run.step(host -> {
            var executor = host.newExecutor(1);
            executor.submit(sleeping(host, 9, "woke"));
            executor.execute(saying(host, "queued"));
            host.pass(Duration.ofSeconds(1));
            host.output(executor.shutdownNow().size());
            host.pass(Duration.ofSeconds(20));
            host.output(executor.isTerminated());
        });

        assertEquals("1 interrupted@1 true", outputs(answer));
    }

    @Test
    void invokeAnyAndInvokeAllCancelTheSlowTasks() {
        var answer = run.step(host -> {
            var pool = host.newExecutor(2);
            var tasks = List.of(sleeping(host, 5, "slow"), sleeping(host, 1, "fast"));
            host.newExecutor(1).submit(() -> {
                assertEquals("fast", pool.invokeAny(tasks));
                assertTrue(pool.invokeAll(tasks, 2, SECONDS).get(0).isCancelled());
                return null;
            });
            host.pass(Duration.ofSeconds(20));
        });

        assertEquals("fast@1 interrupted@1 fast@2 interrupted@3", outputs(answer));
    }

    @Test
    void aNodeThatGetsThreadsLateAnswersLikeOneThatAlwaysHadThem() {
        for (int seed = 0; seed < 40; seed++) {
            try (var late = new Run(seed, "drawn", true);
                    var always = new Run(seed, "drawn", true).withThreads()) {
                var events = new Random(seed);
                for (int count = 0; count < 25; count++) {
                    String event = List.of("finish_write", "fail_call", "restart", "", "", "", "")
                            .get(events.nextInt(7));
                    var expected = event.isEmpty() ? always.step(ExecutorTest::work) : always.event(event);
                    outputs(expected);
                    assertEquals(expected, event.isEmpty() ? late.step(ExecutorTest::work) : late.event(event));
                }
            }
        }
    }

    private static void work(Host host) {
        int[] disk = host.disk(int[].class, () -> new int[1]);
        var pool = host.newExecutor(2);
        for (int task = 0; task < 3; task++) {
            pool.submit(() -> {
                switch (host.random().nextInt(20)) {
                    case 0 -> host.write(() -> disk[0]++).join();
                    case 1 ->
                        host.call("b", "m", disk[0], String.class)
                                .exceptionally(Throwable::toString)
                                .get();
                    case 2 -> host.sleep(Duration.ofSeconds(2));
                    default -> disk[0] += 10;
                }
                saying(host, "disk" + disk[0]).run();
                return null;
            });
        }
        host.pass(Duration.ofSeconds(1));
    }
}
