package samples;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static raftframe.Run.outputs;

import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import raftframe.Host;
import raftframe.Run;
import raftframe.StandIns;
import tools.jackson.databind.JsonNode;

class AgentTest {
    private static JsonNode answer(String habit, long seed) throws Exception {
        var method = Run.guarded(Habits.class).getMethod(habit, Host.class);
        try (var run = new Run(seed, "fixed", false)) {
            return run.step(host -> method.invoke(null, host));
        }
    }

    @Test
    void theClocksOfTheJdkShowSimulatedTime() throws Exception {
        assertEquals("5000000000 true 2000-01-01T00:00:05Z 2000-01-01T00:00:05", outputs(answer("clocks", 0)));
    }

    @Test
    void outsideOfAStepTheyShowRealTime() {
        assertEquals(System.currentTimeMillis(), StandIns.currentTimeMillis(), 60_000);
    }

    @Test
    void randomNumbersFollowFromTheSeed() throws Exception {
        assertEquals(outputs(answer("random", 1)), outputs(answer("random", 1)));
        assertNotEquals(outputs(answer("random", 1)), outputs(answer("random", 2)));
    }

    @Test
    void aTaskMaySleepAndWaitForAPlainFuture() throws Exception {
        assertEquals("timeout 2000-01-01T00:02:00Z", outputs(answer("waits", 0)));
    }

    @ParameterizedTest
    @CsvSource({"swallows", "callback", "lateCallback", "referredCallback"})
    void anExceptionThatAFutureSwallowsIsReported(String habit) throws Exception {
        assertTrue(answer(habit, 0).path("error").asString().contains("NumberFormatException"));
    }

    /** Stands for the future of a library. */
    public static final class OwnFuture extends CompletableFuture<String> {}

    @Test
    void soIsOneThatASubclassOfTheFutureSwallows() throws Exception {
        var own = (CompletableFuture<?>)
                Run.guarded(OwnFuture.class).getConstructor().newInstance();
        own.complete(null);

        try (var run = new Run()) {
            JsonNode answer = run.step(host -> own.thenRun(() -> Integer.parseInt("bug")));
            assertTrue(answer.path("error").asString().contains("NumberFormatException"));
        }
    }

    @Test
    void aPlainFutureMayFailOnPurpose() throws Exception {
        assertEquals("", outputs(answer("rejects", 0)));
    }

    @Test
    void aTaskMayCloseAnExecutorAndLookAtAnException() throws Exception {
        assertEquals("NumberFormatException", outputs(answer("inspects", 0)));
    }

    @ParameterizedTest
    @CsvSource({
        "date, the real clock (java.time.LocalDateTime.now)",
        "uuid, random numbers without a seed",
        "latch, a real wait",
        "file, a real file",
        "socket, a real socket"
    })
    void theRealWorldIsRefusedAtItsLine(String habit, String what) throws Exception {
        JsonNode answer = answer(habit, 0);

        assertTrue(answer.path("error").asString().startsWith("raftframe cannot model " + what), answer.toString());
        assertTrue(answer.get("stack").asString().startsWith("Habits.java:"));
    }
}
