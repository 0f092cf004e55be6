package raftframetest

import (
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Search says how long [Check] searches. Without Runs, Time and a --bound, it takes 30 seconds.
type Search struct {
	// Runs is the number of random runs. With one seed, they give the same result on each machine.
	Runs int
	// Time limits the search instead, which then uses all cores. It is rounded up to seconds.
	Time time.Duration
	Seed int
	// Flags are further flags of raftframe check, such as "--without=drops" or "--bound=buy=2".
	Flags []string
}

// searchResult is the result of raftframe check.
type searchResult struct {
	Verdict    string
	States     int
	Seconds    float64
	Warnings   []string
	NextStep   string `json:"next_step"`
	Sampling   *struct{ Runs, Events int }
	Violations []violation

	FaultModel   string            `json:"fault_model"`
	NotExercised map[string]string `json:"not_exercised"`
}

type violation struct {
	Property, Reason, Report string
	Files                    struct{ Scenario, HTML string }
}

// Check searches for a run that violates a property. It writes the shrunk scenario and its page below the folder
// reports of the package. The test also fails if the search has no verdict, as when no operation has succeeded.
//
// After a failure that one of [System.References] repeats, the search goes on with the next seed. A baseline would not
// do: it would also hide the user's bugs that violate the same property.
func Check(t *testing.T, system System, search Search) {
	t.Helper()
	if !enter(t, system) {
		return
	}
	if search.Runs < 0 || search.Time < 0 || search.Runs > 0 && search.Time > 0 {
		t.Fatal("Search takes a positive Runs or a positive Time, but not both")
	}
	for c := newCommand(t, system); ; search.Seed++ {
		result := c.search(search)
		for _, warning := range result.Warnings {
			c.warn("warning: " + warning)
		}
		if result.Verdict != "fail" {
			c.reportSearch(result)
			return
		}
		if !c.reportViolations(result.Violations) {
			return
		}
		if result.Sampling == nil {
			t.Fatal("the exhaustive search has stopped there, and has no verdict on your code; lower its bounds")
		} else if !search.spend(result) {
			t.Logf("the search ends here, after %d runs with this seed; a longer one would continue", result.Sampling.Runs)
			return
		}
	}
}

// reportViolations fails the test for each of the user's violations, and reports whether all are the library's.
func (c command) reportViolations(violations []violation) (areOfLibrary bool) {
	c.t.Helper()
	areOfLibrary = true
	for _, found := range violations {
		headline, file := found.Property+" violated: "+found.Reason, found.Files.Scenario
		if file != "" && c.isOfLibrary(file) {
			c.t.Logf("a failure of the library, which the reference has too: %s\ntrace:  %s", headline, found.Files.HTML)
			continue
		}
		if found.Report != "" {
			headline = found.Report
		}
		if file != "" {
			headline += "\nreplay: " + replayCommand(file)
		}
		c.t.Errorf("%s\ntrace:  %s\nfolder: %s", headline, found.Files.HTML, packageFolder)
		areOfLibrary = false
	}
	return areOfLibrary
}

// spend subtracts a finished search, and reports whether enough is left for another.
func (s *Search) spend(result searchResult) bool {
	if s.Runs > 0 {
		s.Runs -= max(1, result.Sampling.Runs)
		return s.Runs >= fewestRuns
	}
	if s.Time == 0 {
		s.Time = 30 * time.Second
	}
	s.Time -= time.Duration(result.Seconds * float64(time.Second))
	return s.Time >= shortestTime
}

// A shorter search may end before any operation succeeds, and would have no verdict.
const fewestRuns, shortestTime = 20, 5 * time.Second

func (c command) search(search Search) (result searchResult) {
	c.t.Helper()
	file := filepath.Join(c.reports, fmt.Sprint("seed_", search.Seed))
	flags := []string{"--write=" + file + ".scenario", "--html=" + file + ".html"}
	if search.Runs > 0 {
		flags = append(flags, fmt.Sprint("--runs=", search.Runs), "--workers=1")
	} else if search.Time > 0 {
		flags = append(flags, fmt.Sprintf("--limit=time=%.0f", math.Ceil(search.Time.Seconds())))
	}
	if search.Seed != 0 {
		flags = append(flags, fmt.Sprint("--seed=", search.Seed))
	}
	if err := c.run(&result, nil, "check", append(flags, search.Flags...)...); err != nil {
		c.t.Fatal(err)
	}
	return result
}

func (c command) reportSearch(result searchResult) {
	c.t.Helper()
	summary := fmt.Sprintf("%s: %d states", result.Verdict, result.States)
	if result.Sampling != nil {
		summary = fmt.Sprintf("%s: %d random runs with %d events", result.Verdict, result.Sampling.Runs, result.Sampling.Events)
	}
	summary += "\nfault model: " + result.FaultModel
	if len(result.NotExercised) > 0 {
		summary += "\nnot checked: " + strings.Join(slices.Sorted(maps.Keys(result.NotExercised)), ", ")
	}
	text := strings.TrimSpace(summary + "\n" + result.NextStep)
	if result.Verdict == "pass" || result.Verdict == "known-bug" {
		c.t.Log(text)
	} else {
		c.t.Error(text)
	}
}

// isOfLibrary reports whether a reference has each failure that the system has in a scenario.
func (c command) isOfLibrary(file string) bool {
	var own scenarioRuns
	if c.system.References == nil || c.run(&own, nil, "run", "--no-known-failures", "--reports="+c.t.TempDir(), file) != nil {
		return false
	}
	if len(own.Results) == 0 || len(own.Results[0].Instances) == 0 {
		return false
	}
	one := own.Results[0].Instances[0]
	// A line that cannot run fails on each reference too, and says nothing about the library.
	if !slices.ContainsFunc(one.Failures, func(failure scenarioFailure) bool { return failure.Check != "action" }) {
		return false
	}
	return slices.ContainsFunc(c.withReferences(nil, file), func(reference map[string][]scenarioFailure) bool {
		return len(notIn(reference[one.ID], one.Failures)) == 0
	})
}
