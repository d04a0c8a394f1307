package raftlog

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/durability"
)

// faultIntervals is for how many heartbeat intervals a voter must not work before the status says so. A voter that
// is late for a moment does not lower what the cluster survives.
const faultIntervals = 10

// commitTimes remembers when the newest entries were committed. Lag is measured in time, because a number of entries
// says nothing: a busy follower always lacks hundreds, and one that stores nothing may lack only a few.
type commitTimes []commitTime

// commitTime stands for the entries from first to the next commitTime.
type commitTime struct {
	at    time.Time
	first uint64
}

// record notes that the entries from first on are committed now. It keeps about eight items for each window, so entries
// that follow within an eighth of it share the time of the previous item.
func (c *commitTimes) record(now time.Time, window time.Duration, first uint64) {
	if n := len(*c); n > 0 && now.Sub((*c)[n-1].at) < window/8 {
		return
	}
	*c = slices.DeleteFunc(*c, func(t commitTime) bool { return now.Sub(t.at) >= window })
	*c = append(*c, commitTime{now, first})
}

// due returns the newest index that was committed at least a window ago.
func (c commitTimes) due(now time.Time, window time.Duration, committed uint64) uint64 {
	for _, t := range c {
		if now.Sub(t.at) < window {
			return t.first - 1
		}
	}
	return committed
}

// contactWindow is how long a member may be silent, or lack a committed entry.
func (l *Log) contactWindow() time.Duration { return silentIntervals * l.heartbeatInterval() }

// voterFault is a period in which a voter has not worked. A new one begins when the voter loses or regains contact,
// so that a voter that returns has time to catch up.
type voterFault struct {
	since     time.Time
	inContact bool
}

// reportStalls tells the coordinator when the set of stalled voters changes.
func (l *Log) reportStalls(ctx *runtime.Context) {
	// No other voter can stall here. Continue only to clear a set that was reported earlier.
	if !l.leading || len(l.conf.Voters) < 2 {
		if l.faults = nil; len(l.stalledVoters) == 0 {
			return
		}
	}
	var stalled []uint64
	faults := map[uint64]voterFault{}
	progress := l.progress(ctx)
	for _, id := range l.conf.Voters {
		p := progress[id]
		// A working voter is in contact, and has every entry that was committed a contactWindow ago. p is nil on a node
		// that does not lead.
		if p == nil || durability.WorkingVoter(p) {
			continue
		}
		s, known := l.faults[id]
		if !known || s.inContact != p.RecentlyActive {
			s = voterFault{ctx.Now(), p.RecentlyActive}
		}
		faults[id] = s
		if ctx.Now().Sub(s.since) >= faultIntervals*l.heartbeatInterval() {
			stalled = append(stalled, id)
		}
	}
	l.faults = faults
	if !slices.Equal(stalled, l.stalledVoters) {
		l.stalledVoters = stalled
		// The message about the standby also carries the stalled voters.
		l.sendStandby(ctx)
	}
}
