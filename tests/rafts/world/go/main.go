// Command world is the ticket office of test_world.py. The setting "row" selects a bug, and "fixed" its fix.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"log"
	"maps"
	"net"
	"net/http"
	"os"
	"raftframe"
	"raftframe/goroutines"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

type shop struct {
	Row   string
	Fixed bool

	node     *goroutines.Node
	started  time.Time
	mutex    sync.Mutex
	sold     int
	tickets  []int
	isBuying bool
	replies  chan int
}

// A real crash would erase these.
var winner, counter int

// These are harmless: a metric, a pool and a lazily built constant.
var (
	claims  atomic.Int64
	buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}
	soldOut = sync.OnceValue(func() error { return errors.New("sold out") })
)

func main() {
	if os.Args[1] != "plain" {
		raftframe.EnableDiskFaults()
	}
	if os.Args[1] == "lossy" {
		raftframe.FailedSyncLosesData()
	}
	settings := map[string][]any{"fixed": {false, true}}
	for _, row := range os.Args[2:] {
		settings["row"] = append(settings["row"], row)
	}
	events := []raftframe.EventKind{{Name: "buy", Numbered: true}, {Name: "tick"}, {Name: "restart", Budget: "restarts"}}
	program := raftframe.Program{Nodes: []string{"office", "ann"}, Events: events, Settings: settings}
	goroutines.Main(program, func(node *goroutines.Node) goroutines.Service {
		s := &shop{node: node, started: time.Now(), tickets: []int{}, replies: make(chan int, 99)}
		s.sold = len(node.ReadFile("sold"))
		node.DecodeSettings(s)
		return s
	})
}

func (s *shop) Handle(event raftframe.Event) bool {
	switch {
	case event.Name == "tick":
		s.node.Pass(time.Second, nil)
	case s.node.Node != "ann" || s.isBuying:
		return false
	case s.Row == "late_response":
		s.isBuying = true
		go s.buyWithTimeout(event.Number)
	case strings.HasPrefix(s.Row, "global"):
		go s.buy("claim", event.Number+1)
	default:
		go s.buy("sell", 0)
	}
	return true
}

func (s *shop) buy(method string, buyer int) {
	var ticket int
	if err := s.node.Call("office", method, buyer, &ticket); err == nil || s.Row == "refused_connection" && !s.Fixed {
		s.tickets = append(s.tickets, ticket)
	}
}

// buyWithTimeout lets the office confirm a ticket, and keeps it unconfirmed after a second.
func (s *shop) buyWithTimeout(ticket int) {
	replies := s.replies
	if s.Fixed {
		replies = make(chan int, 1)
	}
	go func(confirmed int) {
		if s.node.Call("office", "confirm", confirmed, &confirmed) == nil {
			replies <- confirmed
		}
	}(ticket)
	select {
	case ticket = <-replies:
	case <-time.After(time.Second):
	}
	s.tickets, s.isBuying = append(s.tickets, ticket), false
}

func (s *shop) Serve(_, method string, args json.RawMessage) (any, error) {
	if method == "confirm" {
		return args, nil
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if method == "claim" {
		return s.claim(must(strconv.Atoi(string(args))))
	}
	ticket := s.sold + 1
	if s.Row == "check_then_act" && !s.Fixed {
		s.mutex.Unlock()
		s.mutex.Lock()
	}
	s.sold = ticket
	return s.issue(ticket)
}

// claim gives the only ticket to the first buyer.
func (s *shop) claim(buyer int) (any, error) {
	log.Print("claim ", claims.Add(1))
	defer buffers.Put(buffers.Get())
	switch {
	case s.Fixed && s.sold == 0:
		s.sold = 1
		return 1, s.save(1)
	case s.Fixed:
	case s.Row == "global_counter":
		counter++
		return counter, nil
	case winner == 0 || winner == buyer:
		winner = buyer
		return 1, nil
	}
	return nil, soldOut()
}

func (s *shop) issue(ticket int) (any, error) {
	switch s.Row {
	case "check_then_act", "refused_connection":
		return ticket, nil
	case "clock_over_sleep", "clock_over_restart":
		return s.timestamp(), nil
	case "iteration_order":
		seats := slices.Collect(maps.Keys(map[int]bool{0: true, 1: true, 2: true, 3: true}))
		if s.Fixed {
			slices.Sort(seats)
		}
		return ticket/4*4 + seats[ticket%4], s.save(ticket)
	case "real_file":
		return ticket, os.WriteFile(os.Getenv("WORLD_FILE"), nil, 0o644)
	case "real_socket":
		defer func() { recover() }()
		return net.Listen("tcp", "127.0.0.1:0")
	case "real_http":
		return new(http.Transport).RoundTrip(must(http.NewRequest("GET", os.Getenv("WORLD_URL"), nil)))
	case "fail_stop":
		return must(ticket, s.save(ticket)), nil
	}
	return ticket, s.save(ticket)
}

func (s *shop) save(ticket int) error {
	if s.Row == "surviving_write" && !s.Fixed {
		s.node.WriteFile("sold", nil)
	}
	s.node.WriteFile("sold", make([]byte, ticket))
	if s.Row == "lost_write" && !s.Fixed {
		return nil
	}
	err := s.node.TrySync("sold")
	switch {
	case err != nil && s.Row == "second_sync" && s.Fixed:
		return s.save(ticket)
	case err != nil && s.Row == "second_sync":
		s.node.Sync("sold")
		return nil
	case s.Row == "failing_write" && !s.Fixed:
		return nil
	}
	return err
}

func (s *shop) timestamp() int64 {
	if s.Row == "clock_over_sleep" && !s.Fixed {
		time.Sleep(400 * time.Millisecond)
	} else {
		time.Sleep(time.Second)
	}
	if s.Row == "clock_over_restart" && !s.Fixed {
		return int64(time.Since(s.started).Seconds())
	}
	return time.Now().Unix()
}

func (s *shop) Show(state *raftframe.State) {
	state.Set("tickets", s.tickets)
	state.Set("stored", len(s.node.ReadFile("sold")))
}

func (s *shop) Stop() {}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
