package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
)

// refuseIntact returns an error if a node could start on its log, because another command would lose less. worker is
// set for AsWorker.
func (s *sources) refuseIntact(worker bool) error {
	var logs []*source
	for _, d := range s.dirs {
		if d.node.Joined && !d.node.HeldLog {
			continue // it never was a member
		}
		s.step("reading the log of " + d.name)
		end, err := ReadLog(op, d.dir.FS, d.node, true)
		refusal, _ := errors.AsType[*model.Error](err)
		denied, _ := errors.AsType[*fs.PathError](err)
		switch {
		// A log that this program or this user cannot read is not known to be damaged. Any other error means that the
		// log is unusable, which is what a recovery is for.
		case model.ReasonOf(err) == model.ReasonFormat:
			return model.Errorf(model.CodeConflict, op, "the log of %s may be intact: %s", d.name, refusal.Message)
		case denied != nil && errors.Is(denied, fs.ErrPermission):
			return model.Errorf(model.CodeUnavailable, op,
				"the log of %s may be intact: %w; run this as the user of the node", d.name, denied)
		// A log without voters is empty, and no node could start on it.
		case err == nil && len(end.Conf.Voters) > 0:
			d.end = logconf.End{Self: d.node.RaftID, Term: end.Term, Last: end.Last, Conf: end.Conf}
			logs = append(logs, d)
		}
	}
	// left has the nodes that could still start on their log. One that has met a higher generation cannot.
	left := slices.DeleteFunc(slices.Clone(logs), func(d *source) bool { return d.node.SupersededBy != 0 })
	switch {
	case worker && len(left) > 0:
		return model.Errorf(model.CodeConflict, op,
			"the log of %s can be read to its end, and this node has not heard of a cluster without it: "+
				"start it as it is. If the cluster was recovered or restored elsewhere, "+
				"or the log is incomplete (it is an older copy, or the node says so at startup), "+
				"--discard-log sets it aside", left[0].name)
	// For AsWorker, any intact log is now one of an older generation, and setting that aside is its purpose.
	case worker || len(logs) == 0:
		return nil
	case len(left) == 0:
		return model.Errorf(model.CodeConflict, op,
			"the log of %s is intact, and generation %d of its cluster already exists: "+
				"`tiercel recover --worker` keeps the volumes and lets this node join it; "+
				"--discard-log recovers anyway, as a higher generation", logs[0].name, logs[0].node.SupersededBy)
	}
	return refuseRecovery(left)
}

// refuseRecovery returns the error of a recovery that is not needed, with what to do instead.
func refuseRecovery(logs []*source) error {
	var ends []logconf.End
	var names []string
	for _, d := range logs {
		ends = append(ends, d.end)
		names = append(names, fmt.Sprintf("%s (%s)", d.name, d.id))
	}
	subject := "the log of " + names[0] + " is"
	if len(names) > 1 {
		subject = "the logs of " + strings.Join(names, ", ") + " are"
	}
	s := logconf.Summarize(ends)
	if s.Majority {
		return model.Errorf(model.CodeConflict, op,
			"there is nothing to recover: %s intact, and with that %d of %d voters, enough for a majority. "+
				"Start these nodes as before: "+
				"the cluster continues with all its data. --discard-log recovers anyway, but only from the journal",
			subject, s.Voting, s.Voters)
	}
	best := logs[s.Furthest]
	// The most complete log says that its own node is no longer a member, so a takeover there is not advised.
	if !logconf.Contains(best.end.Conf, best.node.RaftID) {
		return model.Errorf(model.CodeConflict, op,
			"the log of %s is intact, but its node no longer follows the log of its cluster. "+
				"Name the directories of more nodes: one of them may know more; "+
				"--discard-log sets this log aside and recovers", best.name)
	}
	return model.Errorf(model.CodeConflict, op,
		"%s intact, and with that %d of %d voters: too few for a majority. If other voters have their logs, "+
			"start them together, and the cluster continues with all its data. "+
			"If not, `tiercel takeover --data-dir %s` keeps every change of that log, the most complete of "+
			"these, and says what happens to the data of the other voters. "+
			"--discard-log recovers anyway, but only the changes that were journaled",
		subject, s.Voting, s.Voters, best.name)
}
