package raftframetest

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Run runs scenarios on the system. A path is a file or a folder, relative to the package. For a Raft, "portable" is
// the conformance suite, and "portable/reads" one of its topics. Flags of raftframe run may be among the paths, written
// as "--setting=order=drawn".
//
// The test also fails if a scenario has no verdict, or if all are skipped.
func Run(t *testing.T, system System, paths ...string) {
	t.Helper()
	if !enter(t, system) {
		return
	}
	c := newCommand(t, system)
	var flags, files, failedFiles []string
	for _, path := range paths {
		if strings.HasPrefix(path, "-") {
			flags = append(flags, path)
		} else {
			files = append(files, scenariosIn(path)...)
		}
	}
	var result scenarioRuns
	if err := c.run(&result, nil, "run", slices.Concat([]string{"--reports=" + c.reports, "--html=" + c.index()}, flags, files)...); err != nil {
		t.Fatal(err)
	}
	var failed []instance
	for _, file := range result.Results {
		for _, diagnostic := range file.Diagnostics {
			c.warn(diagnostic)
		}
		for _, one := range file.Instances {
			if one.Verdict == "fail" {
				failed, failedFiles = append(failed, one), append(failedFiles, file.Path)
			} else if one.Verdict == "unknown" {
				t.Errorf("%s has no verdict: %s", one.ID, one.Reason)
			}
			for _, warning := range one.Warnings {
				c.warn(one.ID + ": warning: " + warning)
			}
		}
	}
	if len(failed) > 0 {
		c.reportScenarios(failed, c.withReferences(flags, slices.Compact(failedFiles)...))
	} else if result.Passed+result.KnownBug == 0 {
		t.Errorf("no scenario has passed, and %d were skipped", result.Skipped)
	}
	t.Logf("%d passed, %d failed, %d known bugs, %d skipped", result.Passed, len(failed), result.KnownBug, result.Skipped)
}

// reportScenarios fails the test once for each cause, unless a reference has all failures of its scenarios.
func (c command) reportScenarios(failed []instance, references []map[string][]scenarioFailure) {
	c.t.Helper()
	var ofLibrary, causes []string
	alike := map[string][]string{}
	for _, one := range failed {
		own := one.Failures
		for _, reference := range references {
			if others := notIn(reference[one.ID], one.Failures); len(others) < len(own) {
				own = others
			}
		}
		if len(own) == 0 && len(one.Failures) > 0 {
			ofLibrary = append(ofLibrary, one.ID+": "+one.Failures[0].Signature)
			continue
		}
		cause := one.ID
		if at := slices.IndexFunc(own, func(failure scenarioFailure) bool { return failure.Check == one.Cause }); at >= 0 {
			cause = own[at].Signature
		}
		if alike[cause] = append(alike[cause], shortName(one.ID)); len(alike[cause]) == 1 {
			causes = append(causes, cause)
			c.t.Error(c.describe(one, own))
		}
	}
	for _, cause := range causes {
		if others := alike[cause][1:]; len(others) > mostNames {
			c.t.Logf("%s also fails %d other scenarios", cause, len(others))
		} else if len(others) > 0 {
			c.t.Logf("%s also fails:\n%s", cause, strings.Join(others, "\n"))
		}
	}
	if causes != nil {
		c.t.Logf("traces: %s", inPackage(c.index()))
	}
	if ofLibrary != nil {
		c.t.Logf("failures of the library, which the reference has too:\n%s", strings.Join(ofLibrary, "\n"))
	}
}

const mostNames = 5

func (c command) index() string { return filepath.Join(c.reports, "index.html") }

// describe returns the report of a scenario. If a reference has some of its failures, it shows only the own ones.
func (c command) describe(failed instance, own []scenarioFailure) string {
	name := shortName(failed.ID)
	texts := []string{name + " fails"}
	if failed.Report != "" && len(own) == len(failed.Failures) {
		texts = append(texts, failed.Report)
	} else {
		for _, failure := range own {
			texts = append(texts, failure.Text)
		}
	}
	if arguments, ok := strings.CutPrefix(failed.Replay, "raftframe replay "); ok {
		texts = append(texts, "replay: "+replayCommand(arguments))
	}
	return strings.Join(texts, "\n")
}

// shortName returns the name of a conformance scenario without the path of the installation.
func shortName(id string) string {
	if _, name, ok := strings.Cut(id, "/scenarios/library/"); ok {
		return name
	}
	return id
}

func notIn(known, failures []scenarioFailure) []scenarioFailure {
	return slices.DeleteFunc(slices.Clone(failures), func(failure scenarioFailure) bool {
		return slices.ContainsFunc(known, func(other scenarioFailure) bool { return other.Signature == failure.Signature })
	})
}

// scenariosIn returns the scenario files below a path, or else the path. In a folder, a file would keep the system
// that its header names.
func scenariosIn(path string) (files []string) {
	root := inPackage(path)
	_ = filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error { // the command reports errors
		if err == nil && !entry.IsDir() && strings.HasSuffix(file, ".scenario") {
			files = append(files, filepath.Join(path, strings.TrimPrefix(file, root)))
		}
		return nil
	})
	if files == nil {
		return []string{path}
	}
	return files
}
