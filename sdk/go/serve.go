package raftframe

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"raftframe/internal/shared"
	"runtime"
	"runtime/debug"
)

// Main serves standard input and output until the input ends. What the nodes print goes to standard error.
func (p Program) Main() {
	// One goroutine does all the work. Further threads and frequent collections would only take time from the search.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
	if percent := debug.SetGCPercent(400); percent != 100 {
		debug.SetGCPercent(percent) // somebody has chosen it
	}
	answers := os.Stdout
	os.Stdout = os.Stderr
	if err := p.Serve(os.Stdin, answers); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// Serve prints the announcement, and then a line of answers for each line of requests.
func (p Program) Serve(requests io.Reader, answers io.Writer) error {
	if err := json.NewEncoder(answers).Encode(p.announcement()); err != nil {
		return fmt.Errorf("cannot announce the program: %w", err)
	}
	lines, server := bufio.NewReaderSize(requests, 1<<16), server{Program: p, nodes: map[int64]*liveNode{}}
	var batch []request
	var printed []byte
	for {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 {
			return nil
		} else if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		clear(batch) // Unmarshal keeps the fields that a request lacks
		if err := json.Unmarshal(line, &batch); err != nil {
			return fmt.Errorf("cannot read the requests: %w", err)
		}
		printed = append(printed[:0], '[')
		for i := range batch {
			printed = append(server.answer(printed, &batch[i]), ',')
		}
		printed = append(closed(printed, ']'), '\n')
		if _, err := answers.Write(printed); err != nil {
			return err
		}
	}
}

func (p Program) announcement() map[string]any {
	events := []map[string]any{}
	for _, kind := range p.Events {
		event := map[string]any{"name": kind.Name, "budget": kind.Budget, "numbered": kind.Numbered}
		if kind.Free {
			event["budget"] = nil
		}
		if kind.Optional {
			event["is_expected"] = false
		}
		if kind.If != "" {
			event["if"] = kind.If
		}
		if kind.Name == "restart" && shared.CrashEffect != "" {
			event["effect"] = shared.CrashEffect
		}
		events = append(events, event)
	}
	return map[string]any{
		"version": 2, "nodes": p.Nodes, "events": events, "settings": p.Settings, "seeds": p.Seeds,
		"commands": p.Commands, "partial": p.Partial, "races": shared.Races, "waits": shared.Waits != nil,
		"losses": shared.ChoosesLosses,
	}
}

type request struct {
	ID    int64 `json:"id"`
	Event struct {
		Event
		Start
	} `json:"event"`
	Complete bool `json:"complete"`
	Quiet    bool `json:"quiet"`
	Drop     bool `json:"drop"`
	Waits    bool `json:"waits"`
}

type server struct {
	Program
	nodes map[int64]*liveNode
	step  Step
}

type liveNode struct {
	Node
	state State
	shown bool
}

// answer appends the answer to a request.
func (s *server) answer(before []byte, request *request) (printed []byte) {
	step := &s.step
	*step = Step{request.Quiet, request.Complete, false, step.sends[:0], step.marks[:0], step.outputs[:0]}
	defer func() {
		if problem := recover(); problem != nil {
			caught := shared.Catch(problem)
			s.drop(request.ID)
			printed = appendJSON(before, caught.Problem())
			printed[len(printed)-1] = ',' // the marks tell what has led to the panic, such as a restart
			printed = closed(appendArray(printed, `"marks":[`, step.marks), '}')
		}
		printed = shared.Folder.Hide(printed, len(before))
	}()
	if request.Drop {
		s.drop(request.ID)
		return append(before, "{}"...)
	}
	if request.Event.Name == "start" {
		s.drop(request.ID)
		s.nodes[request.ID] = &liveNode{Node: s.New(request.Event.Start)}
	}
	node := s.nodes[request.ID]
	if node == nil {
		return appendJSON(before, map[string]string{"error": fmt.Sprintf("no node has the id %d", request.ID)})
	}
	if request.Waits {
		return appendJSON(before, map[string][]string{"waits": shared.Waits(node.Node)})
	}
	possible := node.Handle(request.Event.Event, step)
	printed = append(before, '{')
	if !possible {
		printed = append(printed, `"impossible":true,`...)
	} else if !request.Quiet {
		printed = node.appendState(printed, request.Complete)
	}
	printed = appendArray(printed, `"sends":[`, step.sends)
	printed = appendArray(printed, `"marks":[`, step.marks)
	printed = appendArray(printed, `"outputs":[`, step.outputs)
	if shared.Warnings != nil {
		printed, shared.Warnings = append(appendJSON(append(printed, `"warnings":`...), shared.Warnings), ','), nil
	}
	if step.disconnects {
		printed = append(printed, `"disconnects":true,`...)
	}
	return closed(printed, '}')
}

func (s *server) drop(id int64) {
	if node := s.nodes[id]; node != nil {
		delete(s.nodes, id)
		if closer, ok := node.Node.(Closer); ok {
			closer.Close()
		}
	}
}

func (n *liveNode) appendState(printed []byte, complete bool) []byte {
	n.state.whole, n.state.printed, n.shown = complete || !n.shown, n.state.printed[:0], true
	n.Show(&n.state)
	if n.state.whole {
		printed = append(closed(append(append(printed, `"state":{`...), n.state.printed...), '}'), ',')
	} else if len(n.state.printed) > 0 {
		printed = append(closed(append(append(printed, `"changes":{`...), n.state.printed...), '}'), ',')
	}
	if detailed, ok := n.Node.(Detailed); ok && complete {
		printed = append(appendJSON(append(printed, `"details":`...), detailed.Details()), ',')
	}
	return printed
}

func appendArray(printed []byte, opening string, values []byte) []byte {
	if len(values) == 0 {
		return printed
	}
	return append(closed(append(append(printed, opening...), values...), ']'), ',')
}

// closed ends an array or an object. The bracket replaces the comma behind the last value.
func closed(printed []byte, bracket byte) []byte {
	if printed[len(printed)-1] == ',' {
		printed = printed[:len(printed)-1]
	}
	return append(printed, bracket)
}
