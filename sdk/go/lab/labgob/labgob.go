// Package labgob stands in for the course's package of this name. It is encoding/gob, without the course's warnings.
package labgob

import (
	"encoding/gob"
	"io"
)

// LabEncoder writes values.
type LabEncoder = gob.Encoder

// LabDecoder reads values.
type LabDecoder = gob.Decoder

// NewEncoder returns an encoder that writes to w.
func NewEncoder(w io.Writer) *LabEncoder { return gob.NewEncoder(w) }

// NewDecoder returns a decoder that reads from r.
func NewDecoder(r io.Reader) *LabDecoder { return gob.NewDecoder(r) }

// Register lets an interface hold values of this type.
func Register(value any) {
	gob.Register(value)
	Number(value)
}

// RegisterName is like [Register], with a name for the type.
func RegisterName(name string, value any) {
	gob.RegisterName(name, value)
	Number(value)
}

// Number gives the type of the value its number now. Package gob numbers types at their first use in a process, and
// the bytes of a message must not depend on what other runs have sent before.
func Number(value any) {
	defer func() { _ = recover() }() // gob panics on a nil pointer, and a real call reports every error
	_ = NewEncoder(io.Discard).Encode(value)
}
