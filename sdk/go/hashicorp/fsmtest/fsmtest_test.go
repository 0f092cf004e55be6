package fsmtest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/hashicorp/raft"
)

// table is a correct state machine, unless it has a trait. Its count shows only in responses.
type table struct {
	trait string
	mutex sync.Mutex
	Items map[string]string
	Count int
}

func (m *table) Apply(entry *raft.Log) any {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	verb, key, _ := strings.Cut(string(entry.Data), " ")
	switch m.Count++; {
	case verb == "delete" && m.trait == "map order":
		for key = range m.Items {
			break
		}
		fallthrough
	case verb == "delete":
		delete(m.Items, key)
	case m.trait == "clock":
		m.Items[key] = time.Now().Format(time.DateOnly)
	case m.trait == "appended at":
		m.Items[key] = entry.AppendedAt.String()
	case m.trait == "changes the entry":
		entry.Data[0] = 'S'
	case m.trait == "panic" && m.Items[key] != "":
		panic("twice")
	case m.trait != "idle":
		m.Items[key] = "set"
	}
	switch m.trait {
	case "unsafe response":
		return []any{m.Count, unsafe.Pointer(m)}
	case "timed response", "selected response":
		return []any{m.Count, time.Now()}
	}
	return m.Count
}

func (m *table) Snapshot() (raft.FSMSnapshot, error) {
	switch m.trait {
	case "alias":
		return &table{Items: m.Items, Count: m.Count}, nil
	case "omits a field":
		return &table{Items: maps.Clone(m.Items)}, nil
	case "holds the lock":
		m.mutex.Lock()
		return m, nil
	case "counts snapshots":
		m.Count++
	case "refuses some snapshots", "refuses snapshots":
		if len(m.Items) == 1 || len(m.Items) > 1 && m.trait == "refuses snapshots" {
			return nil, errors.New("busy")
		}
	}
	return &table{trait: m.trait, Items: maps.Clone(m.Items), Count: m.Count}, nil
}

func (m *table) Persist(sink raft.SnapshotSink) error {
	if m.trait == "ignores the first write" || m.trait == "retries the first write" {
		if _, err := sink.Write([]byte(" ")); err != nil && m.trait == "retries the first write" {
			sink.Write([]byte(" "))
		}
	}
	err := json.NewEncoder(sink).Encode(m)
	if err == nil && m.trait == "ignores the second write" {
		sink.Write([]byte("\n"))
	}
	switch {
	case err != nil && m.trait == "panics at errors":
		panic(err)
	case err != nil && m.trait == "only cancels":
		return sink.Cancel()
	case err != nil && m.trait != "ignores writes":
		return err
	case m.trait == "ignores close":
		defer sink.Close()
		return nil
	case m.trait == "leaves the sink open":
		return nil
	}
	return sink.Close()
}

func (m *table) Release() {
	if m.trait == "holds the lock" {
		m.mutex.Unlock()
	}
}

func (m *table) Restore(source io.ReadCloser) error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	var restored table
	switch m.trait {
	case "merges":
		restored.Items = m.Items
	case "clears first", "panics at errors", "exits":
		clear(m.Items)
	case "clears a hidden field first":
		m.Count = 0
	case "closes first":
		source.Close()
	case "closes last":
		defer source.Close()
	}
	var data bytes.Buffer
	err := json.NewDecoder(io.TeeReader(source, &data)).Decode(&restored)
	switch {
	case err != nil && m.trait == "panics at errors":
		panic(err)
	case err != nil && (m.trait == "ignores reads" || m.trait == "ignores one read" && data.Len() == 13):
		return nil
	case err != nil && m.trait == "clears at one read" && data.Len() == 13:
		clear(m.Items)
	}
	if err == nil {
		m.Items, m.Count = restored.Items, restored.Count
	}
	return err
}

// hastyTable expects the whole snapshot from one Read.
type hastyTable struct{ *table }

func (m hastyTable) Restore(source io.ReadCloser) error {
	buffer := make([]byte, 1000)
	count, _ := source.Read(buffer)
	return m.table.Restore(io.NopCloser(bytes.NewReader(buffer[:count])))
}

// memberTable needs a configuration before its first command. It keeps that among its items.
type memberTable struct{ *table }

func (m memberTable) StoreConfiguration(_ uint64, configuration raft.Configuration) {
	m.Items["members"] = fmt.Sprint(configuration.Servers)
}

func (m memberTable) Apply(entry *raft.Log) any {
	if m.Items["members"] == "" {
		panic("no members")
	}
	return m.table.Apply(entry)
}

func (m *table) items() any { return m.Items }

type batchingTable struct{ *table }

func (m batchingTable) ApplyBatch(entries []*raft.Log) (responses []any) {
	for _, entry := range entries {
		if entry.Type == raft.LogCommand {
			responses = append(responses, m.Apply(entry))
		} else if m.trait != "batches skip configurations" {
			responses = append(responses, nil)
		}
	}
	if m.trait == "batches count" {
		m.Count++
	}
	return responses
}

func reportOf(t *testing.T, trait string) string {
	var selected func(any) any
	if trait == "selected response" {
		selected = func(response any) any { return response.([]any)[0] }
	}
	return firstFailure(t, Machine[raft.FSM]{
		Response:     selected,
		RestoreExits: trait == "exits",
		New: func() raft.FSM {
			machine := &table{trait: trait, Items: map[string]string{}}
			if trait == "leaves a goroutine" {
				go func() {
					for range time.Tick(time.Second) {
					}
				}()
			} else if strings.HasPrefix(trait, "batches") {
				return batchingTable{machine}
			} else if trait == "reads once" {
				return hastyTable{machine}
			} else if trait == "stores configurations" {
				return memberTable{machine}
			}
			return machine
		},
		Command: func(random *rand.Rand) []byte {
			return fmt.Appendf(nil, "%s %c", []string{"set", "set", "delete"}[random.IntN(3)], 'a'+random.IntN(3))
		},
		State: func(fsm raft.FSM) any { return fsm.(interface{ items() any }).items() },
	}, allInBubbles)
}

func TestCorrectMachinesPass(t *testing.T) {
	for _, trait := range []string{
		"", "appended at", "holds the lock", "leaves a goroutine", "batches", "stores configurations", "unsafe response",
		"selected response", "refuses some snapshots", "leaves the sink open", "panics at errors", "exits",
		"retries the first write", "closes last",
	} {
		if report := reportOf(t, trait); report != "" {
			t.Errorf("%s: %s", trait, report)
		}
	}
}

func TestEachBugIsNamedWithAShrunkLog(t *testing.T) {
	for _, bug := range []struct {
		trait, text string
		entries     int
	}{
		{"map order", "map iteration order", 3},
		{"clock", "it may read the clock", 1},
		{"changes the entry", "Apply changes the data of an entry", 1},
		{"panic", "panic: twice", 2},
		{"idle", "nothing was tested", 0},
		{"batches count", "where a batch ends", 2},
		{"batches skip configurations", "a wrong number of responses", 1},
		{"counts snapshots", "taking a snapshot changes", 1},
		{"omits a field", "does not restore the whole state", 2},
		{"reads once", "short reads", 0},
		{"alias", "a later Apply changes a snapshot", 2},
		{"merges", "does not discard the earlier state", 2},
		{"ignores writes", "Persist hides an error", 0},
		{"ignores the second write", "Write failed after", 0},
		{"ignores the first write", "Write failed after 0 bytes", 0},
		{"closes first", "file already closed", 0},
		{"only cancels", "but Persist returned nil", 0},
		{"ignores close", "Close failed, but Persist returned nil", 0},
		{"ignores reads", "Restore hides an error", 1},
		{"ignores one read", "Read failed after 13 of", 1},
		{"clears first", "a failed Restore changes the state", 1},
		{"clears at one read", "Read failed after 13 of", 1},
		{"clears a hidden field first", "a failed Restore changes the state", 2},
		{"refuses snapshots", "the log would grow forever: Snapshot returns the error: busy", 0},
		{"timed response", "Machine.Response", 1},
	} {
		report := reportOf(t, bug.trait)

		slack := map[bool]int{true: 2}[bug.trait == "map order"] // its shrinking depends on luck
		if !strings.Contains(report, bug.text) || strings.Count(report, "\n  entry ") > bug.entries+slack {
			t.Errorf("%s: %s", bug.trait, report)
		}
	}
}

func TestAReportShowsBothValues(t *testing.T) {
	report := reportOf(t, "clock")

	if !strings.Contains(report, `": "2001-02-04"}`+"\n  want: {") || !strings.HasSuffix(report, `": "2000-01-01"}`) {
		t.Error(report)
	}
}

// changing counts its entries. Its value is one thing before a Restore, and another after it.
type changing struct {
	*table
	value, restored any
	responds        bool
}

func (m *changing) Apply(*raft.Log) any {
	if m.Count++; m.responds {
		return m.value
	}
	return nil
}

func (m *changing) Restore(source io.ReadCloser) error {
	err := m.table.Restore(source)
	if err == nil {
		m.value = m.restored
	}
	return err
}

func passesWith(t *testing.T, before, after any, asResponse bool) bool {
	return "" == firstFailure(t, Machine[*changing]{
		New:     func() *changing { return &changing{&table{}, before, after, asResponse} },
		Command: func(*rand.Rand) []byte { return nil },
		State: func(m *changing) any {
			if asResponse {
				return m.Count
			}
			return []any{m.Count, m.value}
		},
		Logs: 3,
	}, allInBubbles)
}

type (
	created struct{ Key string }
	updated struct{ Key string }
	status  int
	refusal struct {
		Revision int
		Stack    []byte
	}
)

// The methods of these types come from embedded fields, which may be nil.
type (
	reply struct {
		error
		count int
	}
	otherReply reply
	codedReply struct{ *status }
	chain      interface{ Unwrap() error }
	chained    struct {
		status
		chain
	}
)

// version is equal to another whatever its spelling. Its text leaves out the build.
type version struct{ name, build string }

func (v version) MarshalText() ([]byte, error)     { return []byte(strings.ToLower(v.name)), nil }
func (v *version) UnmarshalText(text []byte) error { v.name = string(text); return nil }
func (v version) Equal(other version) bool {
	return strings.EqualFold(v.name, other.name) && v.build == other.build
}

func (status) Error() string   { return "refused" }
func (*refusal) Error() string { return "refused" }

func TestResponsesKeepTheirTypesAndStatesSurviveADecoder(t *testing.T) {
	type holder struct{ value any }
	type labelled struct{ Label fmt.Stringer }
	type host struct {
		net.IP
		port int
	}
	ip := net.IPv4(10, 0, 0, 1)
	for name, pair := range map[string]struct {
		before, after           any
		sameResponse, sameState bool
	}{
		"structs":            {created{"k"}, updated{"k"}, false, false},
		"pointers":           {&created{"k"}, &updated{"k"}, false, false},
		"nested structs":     {holder{created{"k"}}, holder{updated{"k"}}, false, false},
		"types with methods": {labelled{time.Month(1)}, labelled{time.Weekday(1)}, false, false},
		"pointer and value":  {&created{"k"}, created{"k"}, false, true},
		"integers":           {int32(1), int64(1), false, true},
		"JSON numbers":       {map[string]any{"k": 1}, map[string]any{"k": 1.0}, false, true},
		"JSON arrays":        {[]string{"a"}, []any{"a"}, false, true},
		"JSON set members":   {struct{}{}, map[string]any{}, false, true},
		"bytes and string":   {[]byte("a"), "a", false, true},
		"typed nil":          {nil, (*refusal)(nil), false, true},
		"nil map":            {map[string]int(nil), map[string]int{}, false, true},
		"nil bytes":          {[]byte(nil), []byte{}, false, true},
		"error types":        {status(1), errors.New("refused"), false, true},
		"error codes":        {status(1), status(2), false, true},
		"error fields":       {&refusal{Revision: 1}, &refusal{Revision: 2}, false, true},
		"wrapped errors":     {fmt.Errorf("%w", status(1)), fmt.Errorf("%w", &refusal{}), false, true},
		"joined errors":      {errors.Join(status(1)), errors.Join(&refusal{}), false, true},
		"stack traces":       {&refusal{Stack: debug.Stack()}, &refusal{}, true, true},
		"equal errors":       {fmt.Errorf("a: %w", io.EOF), fmt.Errorf("a: %w", io.EOF), true, true},
		"equal pointers":     {&created{"k"}, &created{"k"}, true, true},
		"nil errors":         {reply{nil, 1}, reply{nil, 1}, true, true},
		"beside nil errors":  {&reply{nil, 1}, &reply{nil, 2}, false, false},
		"nil error types":    {reply{nil, 1}, otherReply{nil, 1}, false, false},
		"nil error pointers": {codedReply{}, codedReply{}, true, true},
		"nil wrappers":       {chained{}, chained{}, true, true},
		"equal addresses":    {ip.To4(), ip, true, true},
		"other addresses":    {ip, net.IPv4(10, 0, 0, 2), false, false},
		"beside addresses":   {host{ip, 1}, host{ip, 2}, false, false},
		"equal fractions":    {new(big.Rat), big.NewRat(0, 1), true, true},
		"other fractions":    {big.NewRat(1, 2), big.NewRat(1, 3), false, false},
		"equal floats":       {big.NewFloat(0.1), big.NewFloat(0.1).SetPrec(200), true, true},
		"other floats":       {big.NewFloat(0.1), big.NewFloat(0.1).SetPrec(24), false, false},
		"equal versions":     {version{"A", ""}, version{"a", ""}, true, true},
		"lossy texts":        {version{"a", "1"}, version{"a", ""}, false, false},
		"time zones":         {time.Unix(5, 0).UTC(), time.Unix(5, 0).In(time.FixedZone("", 3600)), true, true},
		"big zeros":          {new(big.Int), new(big.Int).Sub(big.NewInt(1), big.NewInt(1)), true, true},
	} {
		if passes := passesWith(t, pair.before, pair.after, true); passes != pair.sameResponse {
			t.Errorf("%s as responses: passes is %t", name, passes)
		}
		if passes := passesWith(t, pair.before, pair.after, false); passes != pair.sameState {
			t.Errorf("%s as states: passes is %t", name, passes)
		}
	}
}

// lenientTable takes one error of its reader for the end of the snapshot.
type lenientTable struct {
	*table
	end error
}

func (m lenientTable) Restore(source io.ReadCloser) error {
	data, err := io.ReadAll(source)
	if err != nil && !errors.Is(err, m.end) {
		return err
	}
	m.Items, m.Count = map[string]string{}, 0
	json.Unmarshal(data, m.table)
	return nil
}

func TestRestoreMustNotTakeAnErrorForTheEnd(t *testing.T) {
	for _, end := range []error{
		io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, os.ErrClosed, net.ErrClosed, syscall.ECONNRESET, context.Canceled,
	} {
		report := firstFailure(t, Machine[lenientTable]{
			New:     func() lenientTable { return lenientTable{&table{Items: map[string]string{}}, end} },
			Command: func(*rand.Rand) []byte { return []byte("set a") },
			State:   lenientTable.items,
			Logs:    3,
		}, allInBubbles)

		isNamed := strings.HasPrefix(report, "Restore hides an error") && strings.Contains(report, end.Error())
		if end == io.EOF && report != "" || end != io.EOF && !isNamed {
			t.Errorf("%v: %s", end, report)
		}
	}
}

func TestCheckLeavesGoNoLogOfInputsToCacheWith(t *testing.T) {
	if os.Getenv("FSMTEST_CHILD") != "" {
		Check(t, Machine[*table]{
			New:     func() *table { return &table{Items: map[string]string{}} },
			Command: func(*rand.Rand) []byte { return []byte("set a") },
			State:   (*table).items,
			Logs:    3,
		})
		return
	}
	log := filepath.Join(t.TempDir(), "log")
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.testlogfile="+log)
	child.Env = append(os.Environ(), "FSMTEST_CHILD=1")
	if output, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}

	if inputs, err := os.ReadFile(log); err != nil || len(inputs) > 0 {
		t.Errorf("%q, %v", inputs, err)
	}
}
