package goroutines

import (
	"encoding/json"
	"errors"
	"fmt"
	"raftframe"
	"runtime"
	"slices"
	"time"
)

// ErrNoResponse is the error of a call that [Node.FailCalls] has given up.
var ErrNoResponse = errors.New("no response in time")

// Message is a call or its response. A response repeats the arguments, which tell a reader what it acknowledges.
type Message struct {
	// Call differs between all calls to one node, so that no old response fits a new call.
	Call   string          `json:"call"`
	Method string          `json:"method"`
	Args   json.RawMessage `json:"args"`
	Reply  json.RawMessage `json:"reply,omitempty"`
	Error  string          `json:"error,omitempty"`
}

// Node is the world of a service, from its start to its crash.
type Node struct {
	raftframe.Start
	// Disk is all that a crash leaves. It is nil at the first start. Every write to it is durable at once.
	Disk any

	life    int
	service Service
	serials map[string]int
	calls   []*call // those that wait, the oldest first
	sends   []send
	outputs []any
	called  chan struct{}
	over    chan struct{}
	// These two are made outside of the bubble. While its main goroutine waits on them, its clock stands still.
	work chan func()
	done chan struct{}
}

type call struct {
	to, id   string
	age      int
	response chan Message
}

type send struct {
	to      string
	message Message
}

// Call sends a request, and blocks until its response arrives or the call is given up. It takes and fills values for
// encoding/json.
func (n *Node) Call(to, method string, args, reply any) error {
	return n.Go(to, method, args)(reply)
}

// Go sends a request at once, and returns the function that waits for its response.
func (n *Node) Go(to, method string, args any) func(reply any) error {
	n.serials[to]++
	open := &call{to: to, id: fmt.Sprint(n.life, ".", n.serials[to]), response: make(chan Message, 1)}
	n.calls = append(n.calls, open)
	n.sends = append(n.sends, send{to, Message{Call: open.id, Method: method, Args: encode(args)}})
	select {
	case n.called <- struct{}{}:
	default:
	}
	return func(reply any) error {
		var response Message
		select {
		case response = <-open.response:
		case <-n.over:
			runtime.Goexit() // a caller that got an error might try again for ever
		}
		if response.Reply == nil {
			return ErrNoResponse
		} else if response.Error != "" {
			return errors.New(response.Error)
		}
		return json.Unmarshal(response.Reply, reply)
	}
}

// FailCalls gives up each call that is open for the patience-th time that this method is called.
//
// A timer would not do: it could end a call within the step that makes it, before the request can arrive.
func (n *Node) FailCalls(patience int) {
	n.respond(Message{}, func(open *call) bool { open.age++; return open.age >= patience })
	scheduler.WaitUntilBlocked()
}

// Pass lets time pass until enough returns true, at most for the duration. It asks at first, and after each call.
func (n *Node) Pass(duration time.Duration, enough func() bool) {
	end := time.NewTimer(duration)
	defer end.Stop()
	for scheduler.WaitUntilBlocked(); !enough(); scheduler.WaitUntilBlocked() {
		select {
		case <-n.called:
		case <-end.C:
			scheduler.WaitUntilBlocked()
			return
		}
	}
}

// HasSent reports whether this step has sent something to the node.
func (n *Node) HasSent(to string) bool {
	return slices.ContainsFunc(n.sends, func(sent send) bool { return sent.to == to })
}

// LoseMessages loses what this step has sent so far, as a network may.
func (n *Node) LoseMessages() { n.sends = nil }

// Output gives a value for encoding/json to the outside, such as a reply to a client.
func (n *Node) Output(value any) { n.outputs = append(n.outputs, encode(value)) }

// Over returns a channel that is closed when the run is over, for goroutines that would wait for ever.
func (n *Node) Over() <-chan struct{} { return n.over }

func (n *Node) handle(event raftframe.Event) bool {
	if event.Name == "disconnected" {
		n.respond(Message{}, func(open *call) bool { return open.to == event.From })
		return true
	}
	if event.Name != "message" {
		return n.service.Handle(event)
	}
	var message Message
	event.DecodeMessage(&message)
	if message.Reply != nil {
		n.respond(message, func(open *call) bool { return open.to == event.From && open.id == message.Call })
		return true
	}
	go func() {
		reply, err := n.service.Serve(event.From, message.Method, message.Args)
		if message.Reply = encode(reply); err != nil {
			message.Error = err.Error()
		}
		n.sends = append(n.sends, send{event.From, message})
	}()
	return true
}

// respond ends the open calls that fit.
func (n *Node) respond(response Message, fits func(*call) bool) {
	var left []*call
	for _, open := range n.calls {
		if fits(open) {
			open.response <- response
		} else {
			left = append(left, open)
		}
	}
	n.calls = left
}

func (n *Node) flush(step *raftframe.Step) {
	for _, sent := range n.sends {
		step.Send(sent.to, sent.message)
	}
	for _, output := range n.outputs {
		step.Output(output)
	}
	n.sends, n.outputs = nil, nil
}

// begin makes the bubble.
func (n *Node) begin() {
	n.serials, n.work, n.done = map[string]int{}, make(chan func()), make(chan struct{})
	go func() {
		defer func() { recover(); close(n.done) }() // the runtime panics if goroutines of the bubble stay blocked
		scheduler.RunBubble(func() {
			scheduler.SeedBubble(uint64(n.Seed)<<20 + uint64(n.life)<<2)
			n.called, n.over = make(chan struct{}, 1), make(chan struct{})
			for f := range n.work {
				scheduler.BeginStep()
				f()
				scheduler.WaitUntilBlocked()
				n.done <- struct{}{}
			}
		})
	}()
}

// run calls f in the bubble, and returns when all its goroutines are blocked.
func (n *Node) run(f func()) {
	n.work <- f
	if _, isAlive := <-n.done; !isAlive {
		panic("the start of the service, Handle or Show waits for ever; let a goroutine wait")
	}
}

func (n *Node) end() {
	select {
	case <-n.done: // it has waited for ever
		return
	default:
	}
	n.run(func() {
		go n.service.Stop()
		scheduler.WaitUntilBlocked()
		close(n.over)
		time.Sleep(10 * time.Second) // a goroutine may look at the end only after a pause
	})
	close(n.work)
	<-n.done
}

func encode(value any) json.RawMessage {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return data
}
