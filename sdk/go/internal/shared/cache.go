package shared

import (
	"flag"
	"os"
	"sync"
)

// DisableTestCache keeps go test from caching the result of this process.
//
// Go caches nothing without its log of a test's inputs. That log lacks what other processes read, such as the nodes,
// and what a package reads while it is initialized.
var DisableTestCache = sync.OnceValue(func() error {
	log := flag.Lookup("test.testlogfile")
	if log == nil || log.Value.String() == "" {
		return nil
	}
	if err := os.Remove(log.Value.String()); err != nil { // package testing goes on writing to the removed file
		return err
	}
	return os.WriteFile(log.Value.String(), nil, 0o600) // a second M.Run opens it again
})
