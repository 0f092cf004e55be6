package shared

import (
	"os"
	"slices"
	"strings"
)

// FailedSyncLosesData says that the checker or raftframe.FailedSyncLosesData has turned that fault on.
var FailedSyncLosesData = IsEnabled("failed_sync_loses_data")

// IsEnabled reports whether the checker tries the named fault or demand. It does unless the test leaves that out.
func IsEnabled(name string) bool {
	return slices.Contains(strings.Fields(os.Getenv("RAFTFRAME_OPT_INS")), name)
}
