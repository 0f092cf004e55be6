package goroutines

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"raftframe"
	"slices"
	"strconv"
	"strings"
)

// A part of a disk loses its unsynced changes independently of the others. It is a file, or all folders together.
const allFolders = "changes of folders"

func writesTo(file string) string { return "writes to " + file }

// keeper chooses how many of the unsynced changes of a part survive a crash, the oldest first.
type keeper func(part string, changes int) (kept int)

// allUnsynced stands for a crash of the process alone. All changes stay, and a later crash can still lose them.
const allUnsynced = -1

// unsyncedParts returns the parts that a power failure could take back now.
func (n *Node) unsyncedParts() (parts []string) {
	for name, f := range n.files {
		if len(f.versions) > 1 {
			parts = append(parts, writesTo(name))
		}
	}
	if n.folder.tree != nil {
		parts = append(parts, n.folder.tree.unsyncedParts()...)
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

// lossNumber returns N for the event "unsynced loss N", with which a scenario's `sweep power_failure` tries each loss.
func lossNumber(event raftframe.Event) (number int, isLoss bool) {
	digits, isLoss := strings.CutPrefix(event.Name, "unsynced loss ")
	number, err := strconv.Atoi(digits)
	return number, hasFileFaults && isLoss && err == nil
}

// chooseLoss selects the parts that the next crash loses, by the bits of number-1. It is false after the last choice.
func (n *Node) chooseLoss(number int, step *raftframe.Step) bool {
	parts, lost := n.unsyncedParts(), map[string]bool{}
	if number < 1 || (number-1)>>len(parts) > 0 {
		return false
	}
	for place, part := range parts {
		if (number-1)>>place&1 == 1 {
			lost["loses "+part] = true
		}
	}
	n.chosenLoss = lost
	step.Mark(cmp.Or(strings.Join(slices.Sorted(maps.Keys(lost)), ", "), "loses nothing"))
	return true
}

// keeper returns the choices of a crash for a value of the setting unsynced_writes, or for "chosen".
func (n *Node) keeper(mode string, random *rand.Rand) keeper {
	// A journaling file system often stores a rename long before the data. Independent draws would seldom do that.
	keepsOnlyNames := mode == "drawn" && random.IntN(2) == 0
	return func(part string, changes int) int {
		switch {
		case mode == "kept":
			return allUnsynced
		case mode == "chosen" && !n.chosenLoss["loses "+part], keepsOnlyNames && part == allFolders:
			return changes
		case mode == "drawn" && !keepsOnlyNames:
			return random.IntN(changes + 1)
		}
		return 0
	}
}
