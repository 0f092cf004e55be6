package goroutines

import (
	"cmp"
	"fmt"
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

// keeper makes the choices of a crash.
type keeper struct {
	count func(part string, changes int) (kept int) // of the unsynced changes of a part that survive, the oldest first
	tear  func(possible []tear) (chosen tear, isTorn bool)
}

// A disk writes a sector completely or not at all.
const sectorBytes = 512

// tear is a power failure in the middle of a write. So many earlier changes of the file survive, and that write up to
// the offset end.
type tear struct {
	part string
	kept int
	end  int64
}

func (t tear) mark() string { return "tears one of the " + t.part }

// tearsOf returns a tear for each boundary of sectors inside a write.
func tearsOf(part string, kept int, start, end int64) (tears []tear) {
	for boundary := start - start%sectorBytes + sectorBytes; boundary < end; boundary += sectorBytes {
		tears = append(tears, tear{part, kept, boundary})
	}
	return tears
}

// tears returns all ways in which a power failure could tear a file now.
func (n *Node) tears() (tears []tear) {
	if !n.faults.tearsWrites {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(n.files)) {
		tears = append(tears, n.files[name].tears(writesTo(name))...)
	}
	if n.folder.tree != nil {
		tears = append(tears, n.folder.tree.tears()...)
	}
	return tears
}

// tearAmong decides whether a crash tears a file, and where. Some files stay whole, so that one can be torn alone.
func (n *Node) tearAmong(possible []tear, mode string, random *rand.Rand) (chosen tear, isTorn bool) {
	if mode == "chosen" {
		return n.chosenTear, slices.Contains(possible, n.chosenTear)
	} else if !n.faults.tearsWrites || mode == "kept" || len(possible) == 0 || random.IntN(4) == 0 {
		return tear{}, false
	}
	return possible[random.IntN(len(possible))], true
}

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

// chooseLoss selects the parts that the next crash loses, by the bits of number-1. Each higher number selects a tear,
// and loses nothing else. It is false after the last choice.
func (n *Node) chooseLoss(number int, step *raftframe.Step) bool {
	parts, lost := n.unsyncedParts(), map[string]bool{}
	if number < 1 {
		return false
	} else if (number-1)>>len(parts) > 0 {
		tears, place := n.tears(), number-1-1<<len(parts)
		if place < len(tears) {
			n.chosenLoss, n.chosenTear = lost, tears[place]
			step.Mark(fmt.Sprint(n.chosenTear.mark(), " at byte ", n.chosenTear.end))
		}
		return place < len(tears)
	}
	for place, part := range parts {
		if (number-1)>>place&1 == 1 {
			lost["loses "+part] = true
		}
	}
	n.chosenLoss, n.chosenTear = lost, tear{}
	step.Mark(cmp.Or(strings.Join(slices.Sorted(maps.Keys(lost)), ", "), "loses nothing"))
	return true
}

// keeper returns the choices of a crash for a value of the setting unsynced_writes, or for "chosen".
func (n *Node) keeper(mode string, random *rand.Rand) keeper {
	// A journaling file system often stores a rename long before the data. Independent draws would seldom do that.
	keepsOnlyNames := mode == "drawn" && random.IntN(2) == 0
	count := func(part string, changes int) int {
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
	return keeper{count, func(possible []tear) (tear, bool) { return n.tearAmong(possible, mode, random) }}
}
