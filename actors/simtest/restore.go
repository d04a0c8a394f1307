package simtest

import (
	"errors"
	"math"
	"slices"
	"time"

	"tiercel/cluster/logconf"
	"tiercel/store/vfs"
)

// diskState is a snapshot of a host's disk.
type diskState struct {
	disk        *vfs.MemFS
	incarnation uint64 // starts of the node up to then
}

// copyDisk takes a snapshot of the disk while the host runs.
func (h *host) copyDisk() diskState {
	return diskState{disk: h.node.FS().Copy(), incarnation: h.node.Incarnation()}
}

// logRecoveryTime is how long a cluster needs to recover after a voter has lost log entries.
const logRecoveryTime = 4 * time.Second

// restoreLog rolls a voter's log back to an earlier state while all other nodes are up, so that a majority still holds
// the lost entries.
func (s *story) restoreLog() {
	if len(s.currentHosts()) == 2 {
		s.restoreMastersLog()
		return
	}
	h := s.anyHost()
	if !h.node.Up() || len(s.currentHosts()) < 3 || s.params.NoFailover || !h.votes() {
		return // only a running voter has a log to roll back
	}
	old := h.copyDisk()
	s.world.At(s.duration(100*time.Millisecond, 3*time.Second), func() {
		// Losing synced entries is more than Raft tolerates, so this fault is injected only into a cluster that is
		// otherwise healthy. It is also skipped if the host has restarted since the copy was taken.
		if s.faultsEnded || s.world.Elapsed() < s.noFaultsUntil || h.gone || !h.votes() || !s.serving() ||
			s.hanging() || s.lostDisks > 1 || // the remaining voters may be a bare majority
			h.node.Incarnation() != old.incarnation {
			return
		}
		s.putLogBack(h, old)
	})
}

// putLogBack crashes a host, and replaces its log and snapshots with those in old. It ends all other faults and
// suspends new ones, so that the lost entries are still available from other nodes. keepUp restarts the host.
func (s *story) putLogBack(h *host, old diskState) {
	s.heal()
	s.noFaultsUntil = s.world.Elapsed() + logRecoveryTime
	h.node.Crash(false)
	if err := h.putBack(old.disk, "log", "snapshots"); err != nil {
		s.violate("the log of %s cannot be rolled back: %v", h.name, err)
	}
	s.count("log rolled back")
}

// restoreMastersLog rolls back the log of the only voter, at a moment when its standby has caught up. The earlier log
// must already list the standby. Otherwise the master would lead without consulting it, and the standby would have to
// replay the newer changes. If the standby lacked entries, the master would exit and need an operator; scripted tests
// cover that.
func (s *story) restoreMastersLog() {
	h := s.masterOrAny()
	if !h.node.Up() || s.standby() == nil {
		return
	}
	old := h.copyDisk()
	// Poll each millisecond, for two seconds at most, until the standby has caught up.
	tries := 2000
	var look func()
	look = func() {
		tries--
		if tries == 0 || s.faultsEnded || s.world.Elapsed() < s.noFaultsUntil || len(s.currentHosts()) != 2 || h.gone ||
			!s.serving() ||
			s.master() != h || s.hanging() || h.node.Incarnation() != old.incarnation {
			return
		}
		// LogMark is the index up to which the master's log is durable, which may be ahead of its catalog. The standby
		// must have those entries too, or the rollback would destroy their only copy.
		if standby := s.standby(); standby != nil && standby.catalog != nil &&
			standby.catalog.Applied() >= max(h.catalog.Applied(), h.data.Dir.LogMark().Index) {
			s.putLogBack(h, old)
			return
		}
		s.world.At(time.Millisecond, look)
	}
	s.world.At(s.duration(100*time.Millisecond, 3*time.Second), look)
}

// putBack replaces the content of dirs on a stopped host with their content in old.
func (h *host) putBack(old *vfs.MemFS, dirs ...string) error {
	fs := h.node.FS()
	for _, dir := range dirs {
		names, err := fs.List(dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := fs.Remove(dir + "/" + name); err != nil {
				return err
			}
		}
		if names, err = old.List(dir); err != nil {
			return err
		}
		for _, name := range names {
			if err := copyFile(old, fs, dir+"/"+name); err != nil {
				return err
			}
		}
		if err := fs.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

func copyFile(from, to *vfs.MemFS, name string) error {
	content, err := vfs.ReadFile(from, name, math.MaxInt64)
	if err != nil {
		return err
	}
	out, err := to.Create(name)
	if err != nil {
		return err
	}
	_, err = out.WriteAt(content, 0)
	return errors.Join(err, out.Sync(), out.Close())
}

// votes reports whether a host votes in a log with the full number of voters. It is false during a change of the
// configuration, when there are outgoing voters.
func (h *host) votes() bool {
	m := h.story.master()
	return m != nil && m.conf != nil && h.data != nil && len(m.conf().VotersOutgoing) == 0 &&
		len(m.conf().Voters) == h.story.wantedVoters(len(h.story.currentHosts())) &&
		slices.Contains(m.conf().Voters, h.data.Dir.Identity().RaftID)
}

// standby returns the host of the master's standby learner, or nil.
func (s *story) standby() *host {
	m := s.master()
	if m == nil {
		return nil
	}
	for _, h := range s.currentHosts() {
		if h != m && h.data != nil && logconf.Contains(m.conf(), h.data.Dir.Identity().RaftID) {
			return h
		}
	}
	return nil
}
