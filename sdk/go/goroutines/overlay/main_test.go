package main

import (
	"strings"
	"testing"
)

func TestUnknownReleaseIsRefused(t *testing.T) {
	for _, version := range []string{"go1.24.3", "go1.260", "go1.28.0", "devel go1.27-abc"} {
		if _, err := write(version, t.TempDir(), t.TempDir()); err == nil || !strings.Contains(err.Error(), "need go1.25 or go1.26 or go1.27") {
			t.Errorf("%s: got %v", version, err)
		}
	}
}
