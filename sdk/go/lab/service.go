package lab

import (
	"bytes"
	"encoding/json"
	"fmt"
	"raftframe/goroutines"
	"reflect"
	"runtime"
	"slices"
)

// firstCommand is the value of command 0. Some solutions take 0 for a no-op.
const firstCommand = 100

// scheduler is a part of the overlay of package goroutines, which every program of the lab is built with.
var scheduler, _ = any(new(runtime.Frames)).(interface{ WithoutSwitches(func()) })

// service is what the course's tests put above a Raft. One goroutine reads applyCh and takes the snapshots. A message
// that breaks the contract of applyCh is a panic, and so a finding.
type service struct {
	server   *server
	commands []string    // all that it has applied
	base     int         // the number of commands in its last snapshot
	waiting  map[int]int // the numbers of commands, by the index that Start has returned
	hasRaft  chan struct{}
	compact  chan struct{}
}

// conditional is a Raft of 2021 or 2022. The service asks it before it takes a snapshot, and skips old commands.
type conditional interface {
	CondInstallSnapshot(term, index int, snapshot []byte) bool
}

func newService(server *server, applied reflect.Value) *service {
	s := &service{server: server, commands: []string{}, waiting: map[int]int{}}
	s.hasRaft, s.compact = make(chan struct{}), make(chan struct{}, 1)
	if disk, ok := server.persister.Interface().(interface{ ReadSnapshot() []byte }); ok && len(disk.ReadSnapshot()) > 0 {
		s.restore(decodeSnapshot(s.unwrapped(disk.ReadSnapshot()), "the persister"))
	}
	go s.run(applied)
	return s
}

func (s *service) run(applied reflect.Value) {
	cases := []reflect.SelectCase{
		{Dir: reflect.SelectRecv, Chan: applied},
		{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(s.compact)},
		{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(s.server.Over())},
	}
	for {
		// Many solutions send on applyCh in the middle of a change, under their mutex. A pause here would show that.
		var chosen int
		var message reflect.Value
		var isOpen bool
		scheduler.WithoutSwitches(func() { chosen, message, isOpen = reflect.Select(cases) })
		switch {
		case !isOpen:
			return
		case chosen == 0:
			s.apply(reflect.Indirect(message))
		default:
			s.takeSnapshot()
		}
	}
}

// field returns the first of the fields that an ApplyMsg has. Their names have changed over the years.
func field[T any](message reflect.Value, otherwise T, names ...string) T {
	for _, name := range names {
		if value := message.FieldByName(name); value.IsValid() && value.CanConvert(reflect.TypeFor[T]()) {
			converted, _ := value.Convert(reflect.TypeFor[T]()).Interface().(T) // a nil command stays nil
			return converted
		}
	}
	return otherwise
}

func (s *service) apply(message reflect.Value) {
	if field(message, false, "SnapshotValid") {
		s.install(field(message, 0, "SnapshotTerm"), field(message, 0, "SnapshotIndex"), field(message, []byte{}, "Snapshot"))
		return
	}
	if !field(message, true, "CommandValid") {
		return
	}
	index, next := field(message, 0, "CommandIndex", "Index"), len(s.commands)+1
	if _, skips := s.server.solution.Raft.(conditional); skips && index < next {
		return
	}
	if index != next {
		panic(fmt.Sprintf("applyCh has the command at index %d, but the service expects index %d", index, next))
	}
	s.commands = append(s.commands, commandText(field[any](message, nil, "Command")))
	s.confirm(index)
	s.server.Wake()
	if every := s.server.settings.SnapshotEvery; every > 0 && index%every == 0 {
		s.takeSnapshot()
	}
}

func (s *service) install(term, index int, snapshot []byte) {
	commands := decodeSnapshot(snapshot, "applyCh")
	if len(commands) != index {
		panic(fmt.Sprintf("applyCh has a snapshot with SnapshotIndex %d, which was taken at index %d", index, len(commands)))
	}
	if _, asks := s.server.solution.Raft.(conditional); asks {
		if !s.raft().(conditional).CondInstallSnapshot(term, index, snapshot) {
			return
		}
	}
	if index < len(s.commands) {
		panic(fmt.Sprintf("applyCh has a snapshot at index %d, which takes the service back from index %d", index, len(s.commands)))
	}
	s.restore(commands)
	s.server.Wake()
}

func (s *service) restore(commands []string) { s.commands, s.base = commands, len(commands) }

// unwrapped returns the service's part of a stored snapshot. The tests of 2021 never read one, so a Raft of those years
// may store it inside a struct of its own. gob leaves its bytes as they are.
func (s *service) unwrapped(stored []byte) []byte {
	var inner json.RawMessage
	_, mayWrap := s.server.solution.Raft.(conditional)
	if at := bytes.Index(stored, []byte(`["`)); mayWrap && at > 0 && json.NewDecoder(bytes.NewReader(stored[at:])).Decode(&inner) == nil {
		return inner
	}
	return stored
}

func decodeSnapshot(snapshot []byte, place string) (commands []string) {
	if json.Unmarshal(snapshot, &commands) != nil {
		panic(fmt.Sprintf("%s has a snapshot of %d bytes that the service has never given to Snapshot", place, len(snapshot)))
	}
	return commands
}

// raft waits for Make, which may send on applyCh before it returns.
func (s *service) raft() any {
	goroutines.Receive(s.server.Node, s.hasRaft)
	return s.server.raft
}

func (s *service) askForSnapshot() (isPossible bool) {
	if len(s.commands) == s.base || len(s.compact) > 0 {
		return s.base > 0 && s.server.settings.SnapshotEvery > 0 // the service may just have taken it by itself
	}
	s.compact <- struct{}{}
	return true
}

func (s *service) takeSnapshot() {
	if len(s.commands) > s.base {
		s.base = len(s.commands)
		snapshot, _ := json.Marshal(s.commands) // strings have no error
		raft := s.raft()
		before := s.server.view().Commit + s.server.shift
		raft.(interface{ Snapshot(int, []byte) }).Snapshot(s.base, snapshot)
		// Show hides a commit index below the snapshot, which is usual after a restart.
		if commit := s.server.view().Commit + s.server.shift; commit < min(before, s.base) {
			panic(fmt.Sprintf("Snapshot takes commit from %d to %d; if it counts from the snapshot, add that in --fields", before, commit))
		}
	}
}

func (s *service) propose(number int) {
	start := reflect.ValueOf(s.raft()).MethodByName("Start")
	results := start.Call([]reflect.Value{reflect.ValueOf(firstCommand + number)})
	if index := int(results[0].Int()); results[2].Bool() {
		s.waiting[index] = number
		s.confirm(index)
	}
}

// confirm answers the client that waits for the index, if its own command was applied there.
func (s *service) confirm(index int) {
	number, waits := s.waiting[index]
	if !waits || index < 1 || index > len(s.commands) {
		return
	}
	delete(s.waiting, index)
	if slices.Index(s.commands, commandText(firstCommand+number)) == index-1 {
		s.server.Output(map[string]int{"command": number})
	}
}
