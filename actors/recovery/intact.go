package recovery

import (
	"fmt"
	"strings"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
)

// intact is a directory with a log on which its node could start.
type intact struct {
	*source
	end *LogEnd
}

// intactLogs returns the directories with such a log.
func (s *sources) intactLogs() (found []intact) {
	for _, d := range s.dirs {
		if d.node.Joined && !d.node.HeldLog {
			continue // it never was a member
		}
		if end, err := ReadLog(op, d.dir.FS, d.node, true); err == nil && len(end.Conf.Voters) > 0 {
			found = append(found, intact{d, end})
		}
	}
	return found
}

// refuseIntact returns an error if a log is intact, because another command would lose less.
func (s *sources) refuseIntact(worker bool) error {
	logs := s.intactLogs()
	var left []intact // logs whose node has not seen a higher generation
	for _, d := range logs {
		if d.node.SupersededBy == 0 {
			left = append(left, d)
		}
	}
	switch {
	case worker && len(left) > 0:
		return model.Errorf(model.CodeConflict, op,
			"the log of %s can be read to its end, and this node has not heard of a cluster without it: "+
				"start it as it is. If the cluster was recovered or restored elsewhere, "+
				"or the log is incomplete (it is an older copy, or the node says so at startup), "+
				"--discard-log sets it aside", left[0].name)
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
func refuseRecovery(logs []intact) error {
	ends := make([]logconf.End, 0, len(logs))
	for _, d := range logs {
		ends = append(ends, logconf.End{Self: d.node.RaftID, Term: d.end.Term, Last: d.end.Last, Conf: d.end.Conf})
	}
	s := logconf.Summarize(ends)
	if s.Majority {
		return model.Errorf(model.CodeConflict, op,
			"there is nothing to recover: %s intact, and with that %d of %d voters, enough for a majority. "+
				"Start these nodes as before: "+
				"the cluster continues with all its data. --discard-log recovers anyway, but only from the journal",
			logsOf(logs), s.Voting, s.Voters)
	}
	best := logs[s.Furthest]
	if !logconf.Contains(best.end.Conf, best.node.RaftID) {
		return model.Errorf(model.CodeConflict, op,
			"the log of %s is intact, but its node no longer follows the log of its cluster. "+
				"Name the directories of more nodes: one of them may know more; "+
				"--discard-log sets this log aside and recovers", best.name)
	}
	return model.Errorf(model.CodeConflict, op,
		"%s intact, and with that %d of %d voters: too few for a majority. If other voters have their logs, "+
			"start them together, and the cluster continues with all its data. "+
			"If not, there are two ways. `tiercel takeover --data-dir %s` keeps every change of that log, "+
			"the most complete of these, but gives up the other voters and the data that only they hold. "+
			"--discard-log keeps the volumes of all named directories, but only the changes that were journaled",
		logsOf(logs), s.Voting, s.Voters, best.name)
}

// logsOf returns the beginning of a sentence about these logs.
func logsOf(logs []intact) string {
	all := make([]string, 0, len(logs))
	for _, d := range logs {
		all = append(all, fmt.Sprintf("%s (%s)", d.name, d.id))
	}
	if len(all) == 1 {
		return "the log of " + all[0] + " is"
	}
	return "the logs of " + strings.Join(all, ", ") + " are"
}
