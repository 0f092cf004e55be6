// Package rand stands in for crypto/rand in a solution. Its numbers come from the seed of the run.
package rand

import (
	"io"
	"math/big"
	"math/rand"
)

type reader struct{}

func (reader) Read(data []byte) (int, error) { return Read(data) }

// Reader yields random bytes.
var Reader io.Reader = reader{}

// Read fills data with random bytes.
func Read(data []byte) (int, error) {
	for i := range data {
		data[i] = byte(rand.Uint32())
	}
	return len(data), nil
}

// Int returns a number from 0 to limit - 1.
func Int(_ io.Reader, limit *big.Int) (*big.Int, error) {
	return new(big.Int).Rand(rand.New(rand.NewSource(rand.Int63())), limit), nil
}
