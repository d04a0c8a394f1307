package simtest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// repairFaults disturb a recovery that is in progress. Independent faults rarely meet like this.
var repairFaults = []Fault{
	{"orders outlive their master", true, func(s *story) {
		s.delayOrders(regexp.MustCompile(`(Settle|Fence|Open)Volume$|(Drop|Verify)Copy$|CopyRecord$`), s.masterOrAny())
		s.drain()
		s.soon(func() { s.sendRequest(&messages.PromoteWorker{Header: s.header(), Node: string(s.anyHost().name)}) })
	}},
	{"orders and replies overtake each other", true, func(s *story) {
		s.delayOrders(regexp.MustCompile(`(Settle|Fence|Read|Report)Volume|(Drop|Verify)Copy`), s.currentHosts()...)
		s.drain()
		s.soon(s.undrain)
		s.soon(func() { s.cutOff(s.anyHost()) })
	}},
	{"the source of a copy is damaged", true, func(s *story) {
		for range 8 {
			s.flip()
		}
		s.drain()
	}},
	{"orders arrive twice", true, func(s *story) { s.repeating = true; s.drain() }},
	{"the archive falls behind", true, func(s *story) {
		s.masterOrAny().node.Stall(messages.ArchivePath, s.duration(time.Second, 8*time.Second))
	}},
	{"jobs are paused", true, func(s *story) { s.drain(); s.duringJob(s.pauseJob) }},
	{"a job keeps crashing", true, func(s *story) { s.drain(); s.duringJob(s.crashJob) }},
	{"power loss during a job", true, func(s *story) {
		s.drain()
		s.duringJob(func(*messages.JobRow) { s.crashWithin(true) })
	}},
	{"a host is stopped for maintenance", true, (*story).maintain},
	{"a lost node is removed", true, (*story).removeLost},
	{"a follower is sent a damaged snapshot", true, (*story).damageSnapshot},
}

func TestRepairSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		p := cluster(seed)
		p.Nodes, p.Faults, p.FaultCount = 4+int(seed%3)/2, repairFaults, 3
		out := Run(p)
		require.Empty(t, out.Violations, "fired: %v\nknobs: %v", out.Fired, out.Knobs)
		return out.Fired
	})
	allFired(t, repairFaults, sum)
	for _, effect := range []string{"snapshot damaged", "job paused", "byte flipped", "drop checked"} {
		require.True(t, !sum.wholeList || sum.fired[effect] > 0, "never seen: %s", effect)
	}
}

// soon calls f within two seconds, unless the faults have ended by then.
func (s *story) soon(f func()) {
	s.world.At(s.duration(0, 2*time.Second), func() {
		if !s.faultsEnded {
			f()
		}
	})
}

// delayOrders holds back a third of the matching messages of some hosts, each for its own time.
func (s *story) delayOrders(kinds *regexp.Regexp, hosts ...*host) {
	for _, h := range hosts {
		h.node.DelayMessages(func(message string) time.Duration {
			if !kinds.MatchString(message) || s.world.Rand().IntN(3) != 0 {
				return 0
			}
			return s.duration(0, 4*time.Second)
		})
		s.world.At(3*time.Second, func() { h.node.DelayMessages(nil) })
	}
}

// jobsIn returns the master's jobs that have a state.
func (s *story) jobsIn(state messages.JobState) (jobs []*messages.JobRow) {
	if c := s.masterCatalog(); c != nil {
		for _, j := range c.Jobs() {
			if j.State == state {
				jobs = append(jobs, j)
			}
		}
	}
	return jobs
}

// duringJob waits until jobs are running, and calls f for each.
func (s *story) duringJob(f func(*messages.JobRow)) {
	s.world.At(s.duration(10*time.Millisecond, 50*time.Millisecond), func() {
		if s.faultsEnded {
			return
		}
		running := s.jobsIn(messages.JobState_RUNNING)
		for _, j := range running {
			f(j)
		}
		if len(running) == 0 {
			s.duringJob(f)
		}
	})
}

func (s *story) pauseJob(j *messages.JobRow) {
	s.sendRequest(&messages.ChangeJob{Header: s.header(), Id: j.Id, To: messages.JobState_PAUSED})
	s.keepResuming()
}

func (s *story) keepResuming() {
	s.world.At(3*time.Second, func() {
		for _, j := range s.jobsIn(messages.JobState_PAUSED) {
			s.count("job paused")
			s.sendRequest(&messages.ChangeJob{Header: s.header(), Id: j.Id, To: messages.JobState_RUNNING})
		}
		s.keepResuming()
	})
}

func (s *story) crashJob(j *messages.JobRow) {
	for range 12 {
		s.masterOrAny().node.Fail(fmt.Sprintf("%s/%s/%d", messages.MasterPath, strings.ToLower(j.Kind.String()), j.Id))
	}
}

func (s *story) removeLost() {
	if len(s.corruptedOn) > 0 {
		return // it may have the only intact copy
	}
	s.replace()
	for _, h := range s.hosts {
		if h.gone {
			s.world.At(s.duration(time.Second, 4*time.Second), func() {
				s.sendRequest(&messages.RemoveNode{Header: s.header(), Node: string(h.name)})
			})
		}
	}
}

// damageSnapshot cuts off a node. When it returns, the master's newest snapshot is damaged, and an older one is not.
func (s *story) damageSnapshot() {
	s.world.Isolate(s.anyHost().name)
	s.world.At(s.duration(time.Second, 3*time.Second), func() {
		s.world.HealAll()
		disk := s.masterOrAny().node.FS()
		names, _ := disk.List("snapshots")
		if n := len(names); n >= 2 && !s.faultsEnded && s.fired["snapshot damaged"] == 0 &&
			disk.Damage("snapshots/"+names[n-1], 200) == nil {
			s.count("snapshot damaged")
		}
	})
}
