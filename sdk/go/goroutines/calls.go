package goroutines

import (
	"cmp"
	"encoding/json"
	"errors"
	"raftframe"
	"raftframe/internal/shared"
	"slices"
	"strconv"
)

// ErrNoResponse is the error of a call that has failed. Its request may have arrived, or may still arrive.
var ErrNoResponse = errors.New("no response in time")

// Message is a call or its response. A response repeats the arguments, which tell a reader what it acknowledges.
type Message struct {
	// Call differs between all calls to one node, so that no old response fits a new call. It is empty after Send.
	Call   string          `json:"call"`
	Method string          `json:"method"`
	Args   json.RawMessage `json:"args"`
	Reply  json.RawMessage `json:"reply,omitempty"`
	Error  string          `json:"error,omitempty"`
}

// Described can stand for the arguments or the reply of a call. Only Value reaches the peer. Fields is a struct or a map
// with further fields for the message, such as "text", which traces show.
type Described struct{ Value, Fields any }

type call struct {
	to, id   string
	age      int
	response chan Message
}

type send struct {
	to      string
	message shared.JSON
}

// Call sends a request, and blocks until its response arrives or the call fails. It takes and fills values for
// encoding/json.
//
// The network may lose, delay, reorder and duplicate messages, also those of a node to itself. So the peer may serve one
// call several times. To turn duplicates off, add "--without=duplicates" to the Flags of raftframetest.Search.
func (n *Node) Call(to, method string, args, reply any) error {
	return n.Go(to, method, args)(reply)
}

// Go sends the request of a [Node.Call] at once, and returns the function that waits for its response. reply may be nil.
func (n *Node) Go(to, method string, args any) func(reply any) error {
	encoded, fields := encodeDescribed(args)
	n.serials[to]++
	open := &call{to: to, id: strconv.Itoa(n.life) + "." + strconv.Itoa(n.serials[to]), response: make(chan Message, 1)}
	n.calls = append(n.calls, open)
	n.send(to, Message{Call: open.id, Method: method, Args: encoded}, fields)
	n.Wake()
	return func(reply any) error {
		switch response := Receive(n, open.response); { // at the end, a caller with an error might try again for ever
		case response.Reply == nil:
			return ErrNoResponse
		case response.Error != "":
			return errors.New(response.Error)
		case reply == nil:
			return nil
		default:
			return json.Unmarshal(response.Reply, reply)
		}
	}
}

// Send sends a one-way message, which the network may lose, delay, reorder or duplicate. It does not block. The peer
// gets it in [Service.Serve], whose results are dropped. The flag "--without=duplicates" turns duplicates off; see
// [Node.Call].
func (n *Node) Send(to, method string, args any) {
	encoded, fields := encodeDescribed(args)
	n.send(to, Message{Method: method, Args: encoded}, fields)
	n.Wake()
}

// FailCalls gives up each call that is open for the patience-th time that this method is called.
//
// A timer would not do: it could end a call within the step that makes it, before the request can arrive.
func (n *Node) FailCalls(patience int) {
	n.respond(Message{}, func(open *call) bool { open.age++; return open.age >= patience })
	scheduler.WaitUntilBlocked()
}

// FailCallsTo gives up the open calls to one peer, and reports whether there were any.
func (n *Node) FailCallsTo(peer string) bool {
	hadCalls := n.respond(Message{}, func(open *call) bool { return open.to == peer })
	scheduler.WaitUntilBlocked()
	return hadCalls
}

// HasSent reports whether this step has sent something to the node.
func (n *Node) HasSent(to string) bool {
	return slices.ContainsFunc(n.sends, func(sent send) bool { return sent.to == to })
}

// LoseMessages loses what this step has sent so far, as a network may.
func (n *Node) LoseMessages() { n.sends = nil }

// send encodes by hand, since encoding/json would check the arguments and the reply again.
func (n *Node) send(to string, message Message, fields []byte) {
	data := append(make([]byte, 0, 192+len(message.Args)+len(message.Reply)), '{')
	if len(fields) > 0 {
		data = append(append(data, fields...), ',')
	}
	if message.Call != "" {
		data = append(append(append(data, `"call":"`...), message.Call...), `",`...)
	}
	data = append(data, `"method":`...)
	data = append(append(append(data, encode(message.Method)...), `,"args":`...), message.Args...)
	if message.Reply != nil {
		data = append(append(data, `,"reply":`...), message.Reply...)
	}
	if message.Error != "" {
		data = append(append(data, `,"error":`...), encode(message.Error)...)
	}
	n.sends = append(n.sends, send{to, append(data, '}')})
}

// encodeDescribed returns the value, and the further fields without their braces.
func encodeDescribed(value any) (encoded, fields []byte) {
	described, ok := value.(Described)
	if !ok {
		return encode(value), nil
	}
	if fields = encode(described.Fields); fields[0] != '{' {
		panic("Described.Fields is " + string(fields) + "; give a struct or a map")
	}
	return encode(described.Value), fields[1 : len(fields)-1]
}

func (n *Node) receive(event raftframe.Event) {
	var message Message
	event.Message = n.folder.alias.Restore(event.Message)
	if event.DecodeMessage(&message); message.Call == "" && !slices.Contains(n.Nodes, event.From) {
		n.operate(event)
		return
	} else if message.Reply != nil {
		if !n.respond(message, func(open *call) bool { return open.to == event.From && open.id == message.Call }) {
			n.Mark(raftframe.MessageDiscarded)
		}
		return
	}
	go func() {
		reply, err := n.service.Serve(event.From, message.Method, message.Args)
		if message.Call == "" {
			return
		}
		var fields []byte
		if message.Reply, fields = encodeDescribed(reply); err != nil {
			message.Error = cmp.Or(err.Error(), "an error without a text")
		}
		n.send(event.From, message, fields)
	}()
}

// respond ends the open calls that fit, and reports whether there were any.
func (n *Node) respond(response Message, fits func(*call) bool) bool {
	var ended, left []*call
	for _, open := range n.calls {
		if fits(open) {
			ended = append(ended, open)
		} else {
			left = append(left, open)
		}
	}
	n.calls = left
	for _, open := range ended {
		open.response <- response
	}
	return len(ended) > 0
}
