// Command retry is a candidate on package adapter that repeats each failed RequestVote until its term ends.
package main

import (
	"raftframe/goroutines/adapter"
	"time"
)

type vote struct{ Term uint64 }

type candidate struct {
	node *adapter.Node
	term uint64
}

func (c *candidate) ask(term uint64) {
	if term == c.term {
		c.node.Ask("s2", &vote{term}, func(any, error) { c.ask(term) })
	}
}

func (c *candidate) Serve(string, any) (any, error) { return &vote{}, nil }
func (c *candidate) Command(int) error              { return nil }
func (c *candidate) View() adapter.View             { return adapter.View{Role: "Candidate", Term: c.term} }
func (c *candidate) Log() []adapter.Entry           { return nil }
func (c *candidate) Stop()                          { c.term++ }

func main() {
	call := adapter.NewCall(
		func(v *vote) adapter.Request { return adapter.Request{Type: "RequestVote", Term: v.Term} },
		func(*vote) (uint64, bool) { return 0, false },
	)
	adapter.Main(adapter.Program{Calls: []adapter.Call{call}, Election: 2 * time.Second}, func(node *adapter.Node) *candidate {
		c := &candidate{node: node}
		go func() {
			for range time.Tick(time.Second) {
				c.term++
				c.ask(c.term)
			}
		}()
		return c
	})
}
