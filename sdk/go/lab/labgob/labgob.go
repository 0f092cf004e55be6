// Package labgob stands in for the course's package of this name, and for encoding/gob in a solution.
//
// Package gob numbers a type and locks a new mutex when a process first uses that type. Neither may change a run: so
// [Number] fixes the numbers, and no other goroutine comes inside a call of gob.
package labgob

import (
	"encoding/gob"
	"io"
	"raftframe/lab/internal/switches"
)

// Encoder writes values.
type Encoder struct{ inner *gob.Encoder }

// Decoder reads values.
type Decoder struct{ inner *gob.Decoder }

// The course's names.
type (
	LabEncoder = Encoder
	LabDecoder = Decoder
)

// NewEncoder returns an encoder that writes to w.
func NewEncoder(w io.Writer) *Encoder { return &Encoder{gob.NewEncoder(w)} }

// NewDecoder returns a decoder that reads from r.
func NewDecoder(r io.Reader) *Decoder { return &Decoder{gob.NewDecoder(r)} }

// Encode writes a value.
func (e *Encoder) Encode(value any) (err error) {
	switches.Without(func() { err = e.inner.Encode(value) })
	return err
}

// Decode reads the next value into the one that pointer points to.
func (d *Decoder) Decode(pointer any) (err error) {
	switches.Without(func() { err = d.inner.Decode(pointer) })
	return err
}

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

// Number gives the type of the value its number now, which is in the bytes of each message with that type.
func Number(value any) {
	defer func() { _ = recover() }() // gob panics on a nil pointer, and a real call reports every error
	_ = NewEncoder(io.Discard).Encode(value)
}
