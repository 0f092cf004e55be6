// Judges one history with Porcupine, and prints the verdict and the median time as JSON.
// The history comes as JSON on the standard input. The time to read it does not count.
package main

import (
	"encoding/json"
	"hash/maphash"
	"log"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// A call is the input of an operation, together with its answer. All values are texts, and null is the empty one.
type call struct {
	Name, Key, Answer string
	Arguments         []string
	Called, Returned  int64
	IsOpen            bool // the client got no answer
}

// step runs a call on a register, or on one key of a map.
func step(state, input, _ any) (bool, any) {
	value, c := state.(string), input.(*call)
	switch c.Name {
	case "read", "get":
		return c.IsOpen || c.Answer == value, state
	case "write", "put":
		return true, c.Arguments[0]
	case "append":
		return true, value + c.Arguments[0]
	case "cas":
		if value == c.Arguments[0] {
			return c.IsOpen || c.Answer == "True", c.Arguments[1]
		}
		return c.IsOpen || c.Answer == "False", state
	}
	panic("unknown operation " + c.Name)
}

func splitByKey(history []porcupine.Operation) (parts [][]porcupine.Operation) {
	places := map[string]int{}
	for _, operation := range history {
		key := operation.Input.(*call).Key
		if _, isKnown := places[key]; !isKnown {
			places[key], parts = len(parts), append(parts, nil)
		}
		parts[places[key]] = append(parts[places[key]], operation)
	}
	return parts
}

func main() {
	var given struct {
		Calls       []*call
		HasKeys     bool
		Repetitions int
	}
	if err := json.NewDecoder(os.Stdin).Decode(&given); err != nil {
		log.Fatal(err)
	}
	model := porcupine.Model{Init: func() any { return "" }, Step: step}
	if given.HasKeys {
		seed := maphash.MakeSeed() // texts are many: without hashes, Porcupine would compare them one by one
		model.Hash = func(state any) uint64 { return maphash.String(seed, state.(string)) }
		model.Partition = splitByKey
	}
	var history []porcupine.Operation
	for _, c := range given.Calls {
		history = append(history, porcupine.Operation{Input: c, Call: c.Called, Return: c.Returned})
	}
	isLinearizable, times := false, make([]float64, given.Repetitions)
	for round := range times {
		begin := time.Now()
		isLinearizable = porcupine.CheckOperations(model, history)
		times[round] = time.Since(begin).Seconds()
	}
	slices.Sort(times)
	if err := json.NewEncoder(os.Stdout).Encode([]any{isLinearizable, times[len(times)/2]}); err != nil {
		log.Fatal(err)
	}
}
