package raftframe

import (
	"bytes"
	"encoding/json"
	"raftframe/internal/shared"
	"strconv"
)

// State collects the fields of a node. Only those that have changed cross the pipe.
type State struct {
	whole   bool
	fields  []field
	next    int    // the place of the field that Show is likely to set next
	printed []byte // "name":value, for each field of the answer
	scratch []byte
}

type field struct {
	name  string
	value []byte
}

// Whole reports whether Show has to set every field. Otherwise it may skip those that have not changed since its last
// call, such as a long log.
func (s *State) Whole() bool { return s.whole }

// Set gives a field a value for encoding/json. A field that was set once has to be set in every whole state.
func (s *State) Set(name string, value any) {
	s.scratch = appendJSON(s.scratch[:0], value)
	known := s.field(name)
	if s.whole || !bytes.Equal(known.value, s.scratch) {
		known.value = append(known.value[:0], s.scratch...)
		s.printed = append(append(append(appendText(s.printed, name), ':'), s.scratch...), ',')
	}
}

func (s *State) field(name string) *field {
	for range s.fields {
		known := &s.fields[s.next%len(s.fields)]
		s.next = s.next%len(s.fields) + 1
		if known.name == name {
			return known
		}
	}
	s.fields = append(s.fields, field{name: name})
	return &s.fields[len(s.fields)-1]
}

// appendJSON appends what json.Marshal returns. The most frequent types do without its reflection.
func appendJSON(data []byte, value any) []byte {
	switch value := value.(type) {
	case string:
		return appendText(data, value)
	case shared.JSON:
		return append(data, value...)
	case bool:
		return strconv.AppendBool(data, value)
	case int:
		return strconv.AppendInt(data, int64(value), 10)
	case uint64:
		return strconv.AppendUint(data, value, 10)
	}
	encoded, err := json.Marshal(value)
	must(err)
	return append(data, encoded...)
}

func appendText(data []byte, text string) []byte {
	for _, letter := range []byte(text) {
		if letter < ' ' || letter > '~' || letter == '"' || letter == '\\' {
			encoded, _ := json.Marshal(text) // a string has no error
			return append(data, encoded...)
		}
	}
	return append(append(append(data, '"'), text...), '"')
}
