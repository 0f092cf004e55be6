package lab

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"raftframe/goroutines"
	"raftframe/lab/labgob"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Call has the fields of a request and of its reply, as the solution counts. A field is nil unless a line names it.
type Call struct {
	// Type is "RequestVote", "PreVote", "AppendEntries" or "InstallSnapshot".
	Type                                    string
	Term, ReplyTerm, Index, LogTerm, Commit *int
	// Entries has the term of each entry.
	Entries []int
	Grant   bool
}

// ask is a request for the vote of a peer. Its bytes stand for the term if no field is known to have that.
type ask struct {
	peer, request string
	term          int
}

// failure is a call without a response.
type failure struct {
	request []byte
	at      time.Time
}

// call is Call of the course's labrpc. As there, values travel as gob: it leaves out fields with a small letter, and
// does not overwrite a field of the reply with a zero.
func (s *server) call(peer, method string, args, reply any) bool {
	method = method[strings.LastIndex(method, ".")+1:]
	request := encode(args)
	decoded, emptyReply := s.solution.decode(method, request)
	call := s.solution.read(method, decoded, emptyReply)
	s.note(call, true)
	s.count(peer, call, request)
	var response []byte
	if s.Call(peer, method, goroutines.Described{Value: request, Fields: s.requestFields(call)}, &response) != nil {
		s.failures[peer] = failure{request, time.Now()}
		return false
	}
	if err := labgob.NewDecoder(bytes.NewReader(response)).Decode(reply); err != nil {
		panic(fmt.Sprintf("the reply of %s cannot be decoded: %v", method, err))
	}
	if call.Type == "RequestVote" && call.Term != nil {
		s.noteVote(peer, *call.Term, s.solution.read(method, decoded, reflect.ValueOf(reply)).Grant)
	}
	return true
}

// count tells campaigns from retries, which need no timer of Raft.
func (s *server) count(peer string, call Call, request []byte) {
	if failed := s.failures[peer]; bytes.Equal(failed.request, request) && time.Since(failed.at) <= untilOtherPeer {
		s.retries++
	}
	key := ask{peer: peer, request: string(request)}
	if call.Term != nil {
		key = ask{peer: peer, term: *call.Term}
	}
	if call.Type == "RequestVote" && s.asked[key] {
		s.repeatedAsks++
	} else if call.Type == "RequestVote" || call.Type == "PreVote" {
		s.campaigns++
		s.asked[key] = call.Type == "RequestVote"
	}
}

func (s *server) note(call Call, isOwn bool) {
	switch {
	case call.Term == nil:
	case call.Type == "RequestVote" && isOwn:
		s.askedTerm = max(s.askedTerm, *call.Term)
	case call.Type == "AppendEntries" || call.Type == "InstallSnapshot":
		s.ledTerm = max(s.ledTerm, *call.Term)
	}
}

func (s *server) noteVote(peer string, term int, isGranted bool) {
	if s.votes[term] == nil {
		s.votes[term] = map[string]bool{}
	}
	if isGranted && peer != s.Node.Node {
		s.votes[term][peer] = true
	}
}

// Serve answers a call.
func (s *server) Serve(_, method string, encoded json.RawMessage) (any, error) {
	var request []byte
	if err := json.Unmarshal(encoded, &request); err != nil {
		panic(err)
	}
	args, reply := s.solution.decode(method, request)
	before := s.solution.read(method, args, reply) // the handler may change its arguments
	s.note(before, false)
	handler := reflect.ValueOf(s.raft).MethodByName(method)
	if handler.Type().In(0).Kind() == reflect.Pointer {
		handler.Call([]reflect.Value{args, reply})
	} else {
		handler.Call([]reflect.Value{args.Elem(), reply})
	}
	fields := s.responseFields(before, s.solution.read(method, args, reply))
	return goroutines.Described{Value: encode(reply.Interface()), Fields: fields}, nil
}

func (s *server) requestFields(call Call) map[string]any {
	fields := map[string]any{"type": call.Type, "term": call.Term, "index": plus(call.Index, s.shift)}
	fields["log_term"], fields["commit"] = call.LogTerm, plus(call.Commit, s.shift)
	if call.Entries != nil {
		fields["entries"] = call.Entries
	}
	return fields
}

func (s *server) responseFields(request, response Call) map[string]any {
	fields := map[string]any{"type": request.Type + "Response", "term": response.ReplyTerm}
	switch request.Type {
	case "RequestVote", "PreVote":
		fields["grant"] = response.Grant
	case "AppendEntries":
		fields["grant"] = response.Grant
		if request.Entries != nil {
			fields["index"] = plus(request.Index, s.shift+len(request.Entries))
		}
	case "InstallSnapshot":
		fields["index"] = plus(request.Index, s.shift)
	}
	// A caller looks only for a later term. So many solutions reply with 0, or with the term that they had before.
	if response.ReplyTerm == nil || request.Term != nil && *response.ReplyTerm < *request.Term {
		fields["term"] = request.Term
	}
	return fields
}

func plus(index *int, shift int) *int {
	if index == nil {
		return nil
	}
	return Number(max(0, *index+shift))
}

func (s *Solution) read(method string, args, reply reflect.Value) Call {
	if read := s.Handlers[method]; read != nil {
		return read(args.Interface(), reply.Interface())
	}
	return Call{Type: method}
}

// newValues returns pointers to new arguments and to a new reply of a method.
func (s *Solution) newValues(method string) (args, reply reflect.Value) {
	handler, exists := reflect.TypeOf(s.Raft).MethodByName(method)
	if !exists || handler.Type.NumIn() != 3 || handler.Type.In(2).Kind() != reflect.Pointer {
		panic(fmt.Sprintf("Raft has no method %s(args, reply *Reply) that a call can reach", method))
	}
	kind := handler.Type.In(1)
	if kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	return reflect.New(kind), reflect.New(handler.Type.In(2).Elem())
}

// decode is like newValues, but fills the arguments.
func (s *Solution) decode(method string, request []byte) (args, reply reflect.Value) {
	args, reply = s.newValues(method)
	if err := labgob.NewDecoder(bytes.NewReader(request)).Decode(args.Interface()); err != nil {
		panic(fmt.Sprintf("the arguments of %s cannot be decoded: %v", method, err))
	}
	return args, reply
}

func encode(value any) []byte {
	var encoded bytes.Buffer
	if err := labgob.NewEncoder(&encoded).Encode(value); err != nil {
		panic(fmt.Sprintf("%T cannot be sent: %v", value, err))
	}
	return encoded.Bytes()
}

// numberTypes gives the types of all calls the same numbers in every process.
func numberTypes(s *Solution) {
	for _, method := range slices.Sorted(maps.Keys(s.Handlers)) {
		args, reply := s.newValues(method)
		labgob.Number(args.Interface())
		labgob.Number(reply.Interface())
	}
}
