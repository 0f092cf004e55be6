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
	if err := c.run(&result, nil, "run", slices.Concat([]string{"--reports=" + c.reports}, flags, files)...); err != nil {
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
				t.Errorf("%s has no verdict: %s", one.ID, forGo(one.Reason))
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

// reportScenarios fails the test for each instance, unless a reference has all of its failures.
func (c command) reportScenarios(failed []instance, references []map[string][]scenarioFailure) {
	c.t.Helper()
	var ofLibrary []string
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
		texts := []string{one.ID + " fails; its page is in " + c.reports}
		for _, failure := range own {
			texts = append(texts, forGo(failure.Text))
		}
		c.t.Error(strings.Join(texts, "\n"))
	}
	if ofLibrary != nil {
		c.t.Logf("failures of the library, which the reference has too:\n%s", strings.Join(ofLibrary, "\n"))
	}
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
