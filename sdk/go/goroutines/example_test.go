package goroutines_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"raftframe"
	"raftframe/goroutines"
	"time"
)

// counter counts the calls of its peer in a file.
type counter struct {
	node *goroutines.Node
	peer string
}

func (c *counter) Handle(raftframe.Event) bool {
	c.node.Pass(time.Second, nil)
	return true
}

func (c *counter) Serve(_, _ string, _ json.RawMessage) (any, error) {
	c.node.AppendFile("calls", []byte{1})
	c.node.Sync("calls")
	return nil, nil
}

func (c *counter) Show(state *raftframe.State) { state.Set("calls", len(c.node.ReadFile("calls"))) }
func (c *counter) Stop()                       {}

// The function main of two nodes that call each other once a second. The event "tick" lets that second pass.
func Example() {
	events := []raftframe.EventKind{{Name: "tick"}, {Name: "restart"}}
	program := raftframe.Program{Nodes: []string{"a", "b"}, Events: events}
	goroutines.Main(program, func(node *goroutines.Node) goroutines.Service {
		c := &counter{node, map[string]string{"a": "b", "b": "a"}[node.Node]}
		go func() {
			for range time.Tick(time.Second) {
				if err := node.Call(c.peer, "count", nil, nil); err != nil {
					node.Mark("call failed")
				}
			}
		}()
		return c
	})
}

var node *goroutines.Node // the argument of the start function

// A heartbeat needs no response. The peer gets it in Serve.
func ExampleNode_Send() {
	for _, peer := range node.Nodes {
		if peer != node.Node {
			node.Send(peer, "heartbeat", time.Now())
		}
	}
}

// After a restart, the file has the lines of the node's earlier lives.
func ExampleNode_Folder() {
	file, err := os.OpenFile(filepath.Join(node.Folder(), "starts"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	if _, err := file.WriteString(time.Now().String() + "\n"); err != nil {
		panic(err)
	}
}
