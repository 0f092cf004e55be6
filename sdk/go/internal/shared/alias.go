package shared

import (
	"bytes"
	"encoding/json"
)

// Folder is the real folder of the node that takes a step.
var Folder Alias

// Alias replaces a path that differs between runs by one that does not, in JSON. The zero value replaces nothing.
type Alias struct{ real, shown []byte }

// NewAlias returns the alias that shows one path as another.
func NewAlias(real, shown string) Alias {
	unquoted := func(text string) []byte {
		encoded, _ := json.Marshal(text) // a string has no error
		return encoded[1 : len(encoded)-1]
	}
	return Alias{unquoted(real), unquoted(shown)}
}

// Hide replaces the real path in data[from:].
func (a Alias) Hide(data []byte, from int) []byte {
	if a.real == nil {
		return data
	}
	return append(data[:from], bytes.ReplaceAll(data[from:], a.real, a.shown)...)
}

// Restore undoes Hide, for a path that comes back to its node.
func (a Alias) Restore(data []byte) []byte {
	if a.real == nil {
		return data
	}
	return bytes.ReplaceAll(data, a.shown, a.real)
}
