package shared

// FailedSyncLosesData says that the program has called raftframe.FailedSyncLosesData.
var FailedSyncLosesData bool
