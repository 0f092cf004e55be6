// Package labrpc stands in for the course's package of this name. Its calls are messages of the checker.
package labrpc

// ClientEnd leads to one peer.
type ClientEnd struct {
	call func(method string, args, reply any) bool
}

// NewClientEnd returns an end whose calls go to the function.
func NewClientEnd(call func(method string, args, reply any) bool) *ClientEnd { return &ClientEnd{call} }

// Call calls a method such as "Raft.RequestVote", and blocks. It returns false if no reply has come. The peer may then
// have handled the request, or may still do so.
func (e *ClientEnd) Call(method string, args, reply any) bool { return e.call(method, args, reply) }
