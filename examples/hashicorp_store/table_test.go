package store

import (
	"encoding/json"
	"math/rand/v2"
	"raftframe/hashicorp/fsmtest"
	"strconv"
	"testing"
)

func TestTable(t *testing.T) {
	fsmtest.Check(t, fsmtest.Machine[*table]{
		New:   newTable,
		State: func(t *table) any { return t.Items },
		Command: func(random *rand.Rand) []byte {
			verb := []string{"put", "put", "swap", "delete"}[random.IntN(4)]
			digit := func(count int) string { return strconv.Itoa(random.IntN(count)) }
			data, _ := json.Marshal(command{verb, "k" + digit(5), digit(3), digit(3)})
			return data
		},
	})
}
