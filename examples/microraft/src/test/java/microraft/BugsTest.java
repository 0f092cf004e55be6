package microraft;

import static microraft.Cluster.sender;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.microraft.MembershipChangeMode;
import io.microraft.model.message.AppendEntriesRequest;
import io.microraft.model.message.InstallSnapshotRequest;
import io.microraft.model.message.InstallSnapshotResponse;
import io.microraft.model.message.PreVoteRequest;
import io.microraft.model.message.RaftMessage;
import io.microraft.model.message.VoteRequest;
import io.microraft.model.message.VoteResponse;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.logging.Logger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Each test passes while its bug is there. None uses raftframe. */
class BugsTest {
    private final List<Throwable> logged = new ArrayList<>();

    @BeforeEach
    void collectLoggedExceptions() {
        Logger.getLogger("").getHandlers()[0].setFilter(record -> {
            if (record.getThrown() != null) {
                logged.add(record.getThrown());
            }
            return false;
        });
    }

    /** Lets only this server ask for pre-votes, until it leads. */
    private static void elect(Cluster cluster, String name) {
        var network = cluster.arrives;
        cluster.lose((to, message) -> message instanceof PreVoteRequest && !sender(message).equals(name));
        assertTrue(cluster.runUntil(() -> cluster.leads(name)));
        cluster.arrives = network;
    }

    private static void commit(Cluster cluster, String leader, String command, String follower) {
        assertTrue(cluster.confirms(leader, command));
        assertTrue(cluster.runUntil(() -> cluster.commands(follower).contains(command)));
    }

    private static void takeSnapshot(Cluster cluster, String name) {
        var taken = cluster.node(name).takeSnapshot();
        assertTrue(cluster.runUntil(taken::isDone) && !taken.isCompletedExceptionally());
    }

    @Test
    void aSnapshotIsAcknowledgedToNull() {
        var cluster = new Cluster("a", "b", "c");
        cluster.connect("a", "b");
        elect(cluster, "a");
        commit(cluster, "a", "x", "b");
        takeSnapshot(cluster, "a");

        // c asks for a chunk. That request is delayed until neither a nor c knows a leader.
        var delayed = new ArrayList<RaftMessage>();
        cluster.connect("a", "b", "c");
        cluster.lose((to, message) -> message instanceof InstallSnapshotResponse && delayed.add(message));
        assertTrue(cluster.runUntil(() -> !delayed.isEmpty()));
        cluster.connect();
        assertTrue(cluster.runUntil(
                () -> !cluster.leads("a") && cluster.node("c").getTerm().getLeaderEndpoint() == null));
        cluster.arrives = (to, message) -> message instanceof InstallSnapshotRequest;
        cluster.node("a").handle(delayed.get(0));

        assertTrue(cluster.runUntil(() -> cluster.commands("c").contains("x")));
        assertTrue(logged.stream().anyMatch(error -> error.toString().contains("RaftEndpoint.getId()")));
    }

    @Test
    void aConfirmedCommandIsLost() {
        var cluster = new Cluster("a", "b", "c", "d");
        elect(cluster, "a");
        commit(cluster, "a", "x", "d");

        // The leader is cut off, and begins a removal. d votes for b, but gets none of its entries.
        cluster.connect("b", "c", "d");
        cluster.lose((to, message) -> to.equals("d") && message instanceof AppendEntriesRequest);
        cluster.node("a").changeMembership(new Cluster.Name("b"), MembershipChangeMode.REMOVE_MEMBER, 0);
        elect(cluster, "b");
        assertTrue(cluster.confirms("b", "y"), "two of four commit");
        cluster.connect("a", "d");
        elect(cluster, "a");
        assertTrue(cluster.confirms("a", "z"), "two of three commit");

        assertEquals(List.of("x", "y"), cluster.commands("b"));
        assertEquals(List.of("x", "z"), cluster.commands("a"));
    }

    @Test
    void aServerThatLeavesLeadsByItsOwnVote() {
        var cluster = new Cluster("a", "b");
        elect(cluster, "a");
        commit(cluster, "a", "x", "b");

        // b stores the removal of a, which does not hear of that and restarts. Both take b for the only voter.
        cluster.lose((to, message) -> to.equals("a"));
        var removal = cluster.node("a").changeMembership(new Cluster.Name("a"), MembershipChangeMode.REMOVE_MEMBER, 0);
        assertFalse(cluster.runUntil(removal::isDone));
        cluster.start("a");
        assertTrue(cluster.runUntil(() -> cluster.leads("b")));
        cluster.connect("a", "b");

        assertTrue(cluster.runUntil(() -> cluster.leads("a")), "b refuses, but one vote is a majority of one");
        assertTrue(cluster.leads("b"));
        assertEquals(cluster.term("b"), cluster.term("a"));
    }

    @Test
    void twoOfThreeServersElectNobody() {
        var cluster = new Cluster("a", "b", "c");
        // c wins a pre-vote, is cut off, and stands again and again.
        cluster.lose((to, message) -> message instanceof PreVoteRequest && !sender(message).equals("c"));
        cluster.lose((to, message) -> message instanceof VoteRequest);
        assertTrue(cluster.runUntil(() -> cluster.term("c") > 0));
        cluster.connect("a", "b");
        elect(cluster, "a");
        commit(cluster, "a", "x", "b");
        assertTrue(cluster.runUntil(() -> cluster.term("c") >= cluster.term("a") + 2));

        // b has the newer log. c has the later term, which its refusals do not bring to b.
        cluster.start("c");
        cluster.connect("b", "c");

        assertFalse(cluster.runUntil(() -> cluster.leads("b") || cluster.leads("c")));
        assertEquals(List.of(), logged);
    }

    @Test
    void aLeaderWithTwoCloseSnapshotsNeverRepairsAFollower() {
        var cluster = new Cluster("a", "b", "c");
        elect(cluster, "a");
        commit(cluster, "a", "x", "c");
        cluster.connect("a", "b");
        commit(cluster, "a", "y", "b");
        takeSnapshot(cluster, "b");
        cluster.start("b"); // Its log now begins behind the snapshot.
        commit(cluster, "a", "z", "b");
        takeSnapshot(cluster, "b"); // This one keeps the last entries, although they are gone.
        cluster.connect("b", "c");
        elect(cluster, "b");

        assertFalse(cluster.runUntil(() -> cluster.commands("c").contains("z")));
        assertTrue(logged.get(0) instanceof NullPointerException);
    }

    @Test
    void twoCloseSnapshotsBlockAFollowerWithoutARestart() {
        var cluster = new Cluster("a", "b", "c");
        elect(cluster, "a");
        commit(cluster, "a", "x", "c");
        takeSnapshot(cluster, "a"); // No follower lags, so it keeps no entry.
        cluster.connect("a", "b");
        commit(cluster, "a", "y", "b");
        takeSnapshot(cluster, "a");
        cluster.connect("a", "b", "c");

        assertTrue(cluster.runUntil(() -> !logged.isEmpty()));
        assertTrue(logged.get(0) instanceof NullPointerException);
        assertFalse(cluster.commands("c").contains("y"));
    }

    @Test
    void aGrantedVoteDoesNotResetTheElectionTimer() {
        var cluster = new Cluster("a", "b");
        var votedAtMillis = new AtomicLong();
        var waitMillis = new AtomicLong(Long.MAX_VALUE);
        cluster.lose((to, message) -> {
            if (message instanceof VoteResponse vote && vote.isGranted()) {
                votedAtMillis.set(cluster.millis());
                return true;
            }
            boolean voterCampaigns = message instanceof PreVoteRequest && sender(message).equals("b");
            if (voterCampaigns) {
                waitMillis.set(cluster.millis() - votedAtMillis.get());
            }
            return voterCampaigns;
        });
        long timeoutMillis = cluster.node("b").getConfig().getLeaderElectionTimeoutMillis();

        assertTrue(cluster.runUntil(() -> waitMillis.get() < timeoutMillis / 10));
    }

    @Test
    void aTransferToARemovedServerNeverEnds() {
        var cluster = new Cluster("a", "b", "c");
        elect(cluster, "a");
        commit(cluster, "a", "x", "c");
        cluster.connect("a", "b");
        var target = new Cluster.Name("c");
        var transfer = cluster.node("a").transferLeadership(target);
        var removal = cluster.node("a").changeMembership(target, MembershipChangeMode.REMOVE_MEMBER, 0);
        assertTrue(cluster.runUntil(removal::isDone) && !removal.isCompletedExceptionally());

        // The task that throws is the one that would give the transfer up. Without assertions, it meets a null.
        var thrown = assertThrows(AssertionError.class, () -> cluster.runUntil(transfer::isDone));

        assertTrue(thrown.getMessage().startsWith("Unknown follower"));
        assertFalse(cluster.runUntil(transfer::isDone));
        assertTrue(cluster.leads("a"));
        assertFalse(cluster.confirms("a", "y"));
    }
}
