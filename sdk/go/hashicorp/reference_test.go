package hashicorp

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestTheReferenceHasTheResultsOfEachWorkload(t *testing.T) {
	for _, example := range []struct{ workload, operations, results string }{
		{"key-value", `get "x"; put "x",1; cas "x",2,3; cas "x",1,3; get "x"; delete "x"; get "x"`, `["" 0 false true "3" 0 ""]`},
		{"key-value", `append "x",1; append "x",2; get "x"`, `[0 0 "12"]`},
		{"transfers", `transfer "x","y",6; transfer "x","y",6; read `, `[0 0 {"x":4,"y":16}]`},
		{"counter", `add 2; add 3; read `, `[2 5 5]`},
		{"set", `read ; add 2; add 3; read `, `[[] 0 0 [2,3]]`},
		{"unique-ids", `generate ; generate `, `[1 2]`},
		{"bank", `credit 5; debit 6; debit 2; query `, `[5 false 3 3]`},
	} {
		var commands, results []string
		for id, operation := range strings.Split(example.operations, "; ") {
			name, args, _ := strings.Cut(operation, " ")
			commands = append(commands, fmt.Sprintf(`{"type":%q,"args":[%s],"id":%d}`, name, args, id))
			results = append(results, string(must(json.Marshal(resultOf(example.workload, commands)))))
		}
		if got := fmt.Sprint(results); got != example.results {
			t.Errorf("%s: got %s", example.workload, got)
		}
	}
}

func TestTheReferenceAppliesARetryOnce(t *testing.T) {
	add := `{"type":"add","args":[2],"client":"c1","id":1}`

	if got := resultOf("counter", []string{add, add, `{"type":"read"}`}); got != 2 {
		t.Errorf("got %v", got)
	}
}
