package microraft;

import io.microraft.*;
import io.microraft.model.impl.log.DefaultSnapshotEntryOrBuilder;
import io.microraft.model.impl.persistence.DefaultRaftTermPersistentStateOrBuilder;
import io.microraft.model.log.*;
import io.microraft.model.persistence.*;
import io.microraft.persistence.*;
import java.util.*;
import java.util.function.Consumer;

/** Keeps changes of the disk in a buffer until they are flushed. {@code write} returns when a change is durable. */
record Store(Disk disk, Consumer<Runnable> write, List<Runnable> buffer) implements RaftStore {
    static final class Disk {
        RaftEndpointPersistentState name;
        RaftGroupMembersView founders;
        RaftTermPersistentState term = new DefaultRaftTermPersistentStateOrBuilder().setTerm(0).build();
        SnapshotEntry snapshot;
        final TreeMap<Long, LogEntry> log = new TreeMap<>();
    }

    Store(Disk disk, Consumer<Runnable> write) { this(disk, write, new ArrayList<>()); }

    RaftNode.RaftNodeBuilder builder(RaftEndpoint name, List<RaftEndpoint> founders) {
        // Each start allocates a log for 60,000 entries unless these limits are lower.
        var config = RaftConfig.newBuilder().setCommitCountToTakeSnapshot(1000).setMaxPendingLogEntryCount(1000);
        var builder = RaftNode.newBuilder().setGroupId("g").setConfig(config.build()).setStore(this);
        if (disk.founders == null) {
            return builder.setLocalEndpoint(name).setInitialGroupMembers(founders);
        }
        var log = List.copyOf(disk.log.values());
        return builder.setRestoredState(new RestoredRaftState(disk.name, disk.founders, disk.term, disk.snapshot, log));
    }

    public void persistAndFlushLocalEndpoint(RaftEndpointPersistentState name) { disk.name = name; }
    public void persistAndFlushInitialGroupMembers(RaftGroupMembersView founders) { disk.founders = founders; }
    public void persistAndFlushTerm(RaftTermPersistentState term) { write.accept(() -> disk.term = term); }
    public void truncateLogEntriesFrom(long index) { buffer.add(() -> disk.log.tailMap(index).clear()); }
    public void truncateLogEntriesUntil(long index) { buffer.add(() -> disk.log.headMap(index, true).clear()); }
    public void deleteSnapshotChunks(long index, int count) {} // A snapshot has one chunk, so none is partial.

    public void persistLogEntries(List<LogEntry> entries) {
        entries.forEach(entry -> buffer.add(() -> disk.log.put(entry.getIndex(), entry)));
    }

    public void persistSnapshotChunk(SnapshotChunk chunk) {
        var snapshot = new DefaultSnapshotEntryOrBuilder().setIndex(chunk.getIndex()).setTerm(chunk.getTerm());
        snapshot.setSnapshotChunks(List.of(chunk)).setGroupMembersView(chunk.getGroupMembersView());
        buffer.add(() -> disk.snapshot = snapshot.build());
    }

    public void flush() {
        write.accept(() -> buffer.forEach(Runnable::run));
        buffer.clear();
    }
}
