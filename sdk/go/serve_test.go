package raftframe

import (
	"encoding/json"
	"strings"
	"testing"
)

// counter shows its costly field only if that has changed.
type counter struct {
	count int
	list  []int
	grown bool
}

type greeting struct{ Count int }

func (greeting) String() string { return "a greeting" }

func (c *counter) Handle(event Event, step *Step) bool {
	switch event.Name {
	case "count":
		c.count++
	case "grow":
		c.list, c.grown = append(c.list, c.count), true
	case "greet":
		step.Send("b", greeting{c.count})
	case "index":
		c.count = c.list[7]
	case "channel":
		step.Send("b", make(chan int))
	}
	return true
}

func (c *counter) Show(state *State) {
	state.Set("count", c.count)
	if state.Whole() || c.grown {
		state.Set("list", c.list)
	}
	c.grown = false
}

// lastLine returns the answer of a new counter to the last of the requests, which lack their id.
func lastLine(t *testing.T, requests ...string) string {
	t.Helper()
	input := `[{"id":1,"event":{"name":"start"}}]` + "\n"
	for _, request := range requests {
		input += `[{"id":1,` + request + "}]\n"
	}
	var output strings.Builder
	program := Program{Nodes: []string{"a"}, New: func(Start) Node { return &counter{} }}
	if err := program.Serve(strings.NewReader(input), &output); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(output.String()), "\n")
	return lines[len(lines)-1]
}

func event(name string) string { return `"event":{"name":"` + name + `"}` }

func TestAnswerHasOnlyWhatIsNeeded(t *testing.T) {
	for name, test := range map[string]struct {
		requests []string
		want     string
	}{
		"start":     {nil, `[{"state":{"count":0,"list":null}}]`},
		"unchanged": {[]string{event("idle")}, `[{}]`},
		"changed":   {[]string{event("grow"), event("count")}, `[{"changes":{"count":1}}]`},
		"quiet":     {[]string{event("greet") + `,"quiet":true`}, `[{}]`},
		"complete":  {[]string{event("grow"), event("idle") + `,"complete":true`}, `[{"state":{"count":0,"list":[0]}}]`},
		"no text":   {[]string{event("greet")}, `[{"sends":[{"to":"b","message":{"Count":0}}]}]`},
		"text": {
			[]string{event("greet") + `,"complete":true`},
			`[{"state":{"count":0,"list":null},"sends":[{"to":"b","message":{"Count":0},"text":"a greeting"}]}]`,
		},
	} {
		if got := lastLine(t, test.requests...); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestPanicHasItsPlaceFirst(t *testing.T) {
	var answers []struct{ Error, Stack string }
	if err := json.Unmarshal([]byte(lastLine(t, event("index"))), &answers); err != nil {
		t.Fatal(err)
	}

	if !strings.Contains(answers[0].Error, "index out of range [7]") {
		t.Errorf("the error is %q", answers[0].Error)
	}
	if stack := answers[0].Stack; !strings.HasSuffix(stack, "(*counter).Handle") || strings.Contains(stack, "\n") {
		t.Errorf("the stack is %q", stack)
	}
}

func TestMessageWithoutJSONIsAnError(t *testing.T) {
	if got := lastLine(t, event("channel")); !strings.Contains(got, "unsupported type: chan int") {
		t.Errorf("got %s", got)
	}
}

func TestUnreadableLineEndsTheProgram(t *testing.T) {
	err := Program{}.Serve(strings.NewReader("{}\n"), &strings.Builder{})

	if err == nil || !strings.Contains(err.Error(), "cannot read the requests") {
		t.Errorf("got %v", err)
	}
}

func TestFastEncodingEqualsMarshal(t *testing.T) {
	for _, value := range []any{"", "plain", `"\`, "é\n\x7f\xff", true, -5, uint64(1<<64 - 1)} {
		want, _ := json.Marshal(value)
		if got := appendJSON(nil, value); string(got) != string(want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
