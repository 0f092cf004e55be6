package hashicorp

import (
	"fmt"
	"os"
	"raftframe/goroutines/adapter"
	"raftframe/internal/shared"
	"slices"
	"strconv"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// replica is one life of the library, with its transport and stores.
type replica struct {
	*transport
	*disk
	raft *raft.Raft
}

func newConfig(node *adapter.Node) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID, config.Logger = raft.ServerID(node.Name()), hclog.NewNullLogger()
	if os.Getenv("RAFTFRAME_REPLAY") != "" { // a mutex would change the order of goroutines
		config.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, DisableTime: true, Mutex: hclog.NoopLocker{}})
	}
	return config
}

// open opens the stores. At a founder's first start, it writes the first configuration.
func (s *replica) open(config *raft.Config) {
	s.disk = openDisk(s.node)
	if s.isMonotonic = s.MonotonicLogs; s.version == 0 && slices.Contains(s.node.Founders(), s.node.Name()) {
		var members raft.Configuration
		for _, name := range s.node.Founders() {
			members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
		}
		shared.WithoutFaults(s.node.Node, func() { // the library cannot finish an interrupted bootstrap
			must(0, raft.BootstrapCluster(config, s.disk, s.disk, s.disk, s.transport, members))
		})
	}
}

func (s *replica) Compact() { s.raft.Snapshot() }
func (s *replica) Stop()    { s.raft.Shutdown(); s.DisconnectAll() }

func (s *replica) view(applied uint64, data any) adapter.View {
	if s.hasFailed && s.raft.State() != raft.Leader { // a pause can come before the leader steps down
		s.writing, s.hasFailed, s.version = nil, false, s.version+1
	}
	view := adapter.View{
		Role: s.raft.State().String(), Term: s.term, Commit: s.raft.CommitIndex(), Applied: applied,
		Leader: string(s.raft.Leader()), SnapshotIndex: s.newest.Index, SnapshotTerm: s.newest.Term, Data: data, LogVersion: s.version,
	}
	if vote, _ := s.InmemStore.Get([]byte(candidateKey)); must(s.InmemStore.GetUint64([]byte(voteTermKey))) == view.Term && !s.isVoting {
		view.Vote = string(vote)
	}
	for _, member := range s.raft.GetConfiguration().Configuration().Servers {
		if member.Suffrage == raft.Voter {
			view.Members = append(view.Members, string(member.ID))
		} else {
			view.Learners = append(view.Learners, string(member.ID))
		}
	}
	return view
}

func (s *replica) Log() (log []adapter.Entry) {
	for entry := (raft.Log{Index: s.newest.Index}); s.shownEntry(entry.Index+1, &entry); {
		command := string(entry.Data)
		if entry.Type == raft.LogConfiguration {
			command = fmt.Sprint(raft.DecodeConfiguration(entry.Data).Servers)
		}
		log = append(log, adapter.Entry{Term: entry.Term, Command: command})
	}
	return log
}

// currentTerm also works with version 1.7.0, which has the term only among its statistics.
func currentTerm(r *raft.Raft) uint64 {
	if newer, ok := any(r).(interface{ CurrentTerm() uint64 }); ok {
		return newer.CurrentTerm()
	}
	return must(strconv.ParseUint(r.Stats()["term"], 10, 64))
}
