package raftframetest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"raftframe/internal/shared"
	"reflect"
	"slices"
	"strings"
)

// Invariant is a property of all nodes together. Make one with [NewInvariant].
type Invariant struct {
	name  string
	check func(nodes json.RawMessage) verdict
}

// verdict is empty if an invariant holds. Mistake is a usage error. Stack has the start of the function.
type verdict struct {
	Reason  string `json:"reason,omitempty"`
	Mistake string `json:"mistake,omitempty"`
	Stack   string `json:"stack,omitempty"`
}

// NewInvariant returns an invariant that is violated if check returns an error or panics. encoding/json decodes the
// fields that each node shows into an S.
//
// A field of S that no node shows is an error, since a misspelt one would always be zero. Tag a field that nodes show
// only at times with omitempty.
func NewInvariant[S any](name string, check func(nodes map[string]S) error) Invariant {
	hasFields := false
	return Invariant{name, func(encoded json.RawMessage) verdict {
		var nodes map[string]S
		if err := json.Unmarshal(encoded, &nodes); err != nil {
			return verdict{Mistake: fmt.Sprint("it cannot decode the nodes: ", err)}
		}
		if !hasFields {
			if mistake := missingField(reflect.TypeFor[S](), encoded); mistake != "" {
				return verdict{Mistake: mistake}
			}
			hasFields = true
		}
		if err := check(nodes); err != nil {
			start := shared.Stack([]uintptr{reflect.ValueOf(check).Pointer() + 1}) // as if it were a return address
			return verdict{Reason: cmp.Or(err.Error(), "an error without a text"), Stack: start}
		}
		return verdict{}
	}}
}

// MarshalJSON returns the name.
func (i Invariant) MarshalJSON() ([]byte, error) { return json.Marshal(i.name) }

func (i Invariant) answer(nodes json.RawMessage) (result verdict) {
	defer func() {
		if problem := recover(); problem != nil {
			place, _, _ := strings.Cut(shared.Catch(problem).Stack, "\n")
			result.Reason = fmt.Sprintf("panic: %v, at %s", problem, place)
		}
	}()
	return i.check(nodes)
}

// missingField describes the first field of a struct that decoding the nodes cannot fill, or returns "".
func missingField(kind reflect.Type, encoded json.RawMessage) string {
	if kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	var nodes map[string]map[string]any
	if kind.Kind() != reflect.Struct || json.Unmarshal(encoded, &nodes) != nil {
		return ""
	}
	shown := map[string]bool{}
	for _, node := range nodes {
		for name := range node {
			shown[strings.ToLower(name)] = true
		}
	}
	for _, field := range reflect.VisibleFields(kind) {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous || name == "-" || strings.Contains(options, "omitempty") {
			continue
		} else if !field.IsExported() {
			return fmt.Sprintf("its field %s is unexported, and would always be zero", field.Name)
		} else if name = cmp.Or(name, field.Name); !shown[strings.ToLower(name)] {
			return fmt.Sprintf("no node shows its field %s; they show %s", name, strings.Join(slices.Sorted(maps.Keys(shown)), ", "))
		}
	}
	return ""
}
