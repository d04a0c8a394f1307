package health

import (
	"strconv"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Claim identifies a process that claims a node id: its address, the start count of its data directory, and a random
// boot id (0 if unknown).
type Claim struct {
	Address           string
	Incarnation, Boot uint64
}

// StartedTimes is the error detail of a refused claim that holds the known node's start count. A lower start count
// always means an old copy.
const StartedTimes = "started_times"

// StartAbove is the error detail of a claim from a restored disk. The node may join again with a start count above its
// value.
const StartAbove = "start_above"

// RestoredDisk returns the refusal for a claim whose Confirm check showed that the node's disk was restored.
func RestoredDisk(node string, known, claim Claim) *model.Error {
	return model.Errorf(model.CodeConflict, "join",
		"the disk of %s was restored from an older state: the node was started %d times already, "+
			"and this directory %d times",
		node, known.Incarnation, claim.Incarnation).With(StartAbove, strconv.FormatUint(known.Incarnation, 10))
}

// Verdict is the decision about a claim.
type Verdict uint8

// The verdicts.
const (
	Accept  Verdict = iota
	Refuse          // an older start, or a second process of the same one
	Probe           // check whether the known process still runs: its directory may have been copied
	Confirm         // refuse; if the claimant answers at the known address, its disk was restored
)

// CheckClaim compares a claim with the process that is known under the same node id. Two cases need a check at the
// known address. A newer start at another address is either a moved node or a copied directory. An older start at the
// same address is a restored disk if the claimant answers there.
func CheckClaim(known, claim Claim) Verdict {
	// The same boot id proves the same process. If the known one has none, an equal start count has to be accepted.
	sameBoot := known.Boot != 0 && known.Boot == claim.Boot
	switch {
	// Every start raises the count, so another process with the same count has started from an older state, too.
	case claim.Incarnation < known.Incarnation, claim.Incarnation == known.Incarnation && known.Boot != 0 && !sameBoot:
		if known.Address == claim.Address {
			return Confirm
		}
		return Refuse
	case known.Address != "" && known.Address != claim.Address && !sameBoot:
		return Probe
	}
	return Accept
}

// MayBeSuperseded reports whether a new node may end the membership of the node that it names as its predecessor. The
// new node may run on a copy of that node's data directory, so it never displaces a running worker or a voter. It does
// displace a standby, because a new master may give that role to a worker that it has not heard yet. row is nil if the
// predecessor is unknown. heard says whether this master has ever had a heartbeat from it.
func MayBeSuperseded(row *messages.WorkerRow, heard, votes bool) bool {
	// The state alone is no proof of life: a new master takes it from the log.
	running := heard && row.GetState() <= messages.WorkerState_HEALTHY
	return !running && !votes
}
