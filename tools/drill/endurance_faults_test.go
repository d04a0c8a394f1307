//go:build endurance

package drill

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// enduranceFaults are played in a random order, again and again. Each begins in a healed cluster. The first node is
// usually the master and is never killed, so it runs from the upgrade to the end.
var enduranceFaults = []struct {
	name   string
	inject func(d *endurance, victim *secureNode)
}{
	{"SIGKILL", (*endurance).crash},
	{"SIGKILL of the master", func(d *endurance, _ *secureNode) { d.crash(d.masterAmong(d.east.nodes[1:])) }},
	{"SIGSTOP", (*endurance).freeze},
	{"SIGSTOP of the master", func(d *endurance, _ *secureNode) { d.freeze(d.masterAmong(d.east.nodes)) }},
	{"a lost disk", (*endurance).loseDisk},
	{"a flipped byte and a scrub", (*endurance).flipAndScrub},
	{"maintenance", (*endurance).maintain},
	{"a rebalance and SIGKILL", func(d *endurance, n *secureNode) { d.east.nodes[0].soon("rebalance"); d.crash(n) }},
}

// outage waits for up to 30 s. A node is unreachable after 10 s, and decommissioned after 20 s.
func (d *endurance) outage() {
	pause(d.t.Context(), time.Duration(d.chance.Int64N(int64(30*time.Second))))
}

func (d *endurance) crash(n *secureNode) {
	n.kill()
	d.outage()
	n.restart()
}

func (d *endurance) freeze(n *secureNode) {
	require.NoError(d.t, n.cmd.Process.Signal(syscall.SIGSTOP))
	d.outage()
	require.NoError(d.t, n.cmd.Process.Signal(syscall.SIGCONT))
}

func (d *endurance) maintain(n *secureNode) {
	d.east.nodes[0].soon("maintenance", "start", n.host, "--for", "10m")
	n.stop()
	d.outage()
	n.restart()
	d.east.nodes[0].soon("maintenance", "end", n.host)
}

func (d *endurance) worker(n *secureNode) (w api.Worker) {
	list, _ := d.east.admin.Workers(d.t.Context()) // callers wait for a result
	if i := slices.IndexFunc(list.Workers, func(w api.Worker) bool { return w.Address == n.rpc }); i >= 0 {
		w = list.Workers[i]
	}
	return w
}

// promote reports whether the node becomes the master. It cannot if it has no vote, or if its disk counts as slow.
func (d *endurance) promote(n *secureNode) bool {
	_, err := d.east.admin.Promote(d.t.Context(), d.worker(n).WorkerID)
	return err == nil && procs.Until(10*time.Second, func() bool { return d.worker(n).Role == "master" })
}

// masterAmong returns the master, and promotes one of the nodes if it is not among them.
func (d *endurance) masterAmong(nodes []*secureNode) *secureNode {
	var i int
	d.await("a master", func() error {
		if i = slices.IndexFunc(nodes, func(n *secureNode) bool { return d.worker(n).Role == "master" }); i < 0 {
			i = slices.IndexFunc(nodes, d.promote)
		}
		return unless(i >= 0, "no node can be promoted")
	})
	return nodes[i]
}

// healed returns nil if all nodes and disks work, and all files survive what their tiers promise. The state
// may be degraded, because a busy machine makes some disks or links slow.
func (d *endurance) healed() error {
	s, err := d.east.admin.Status(d.t.Context())
	if err != nil {
		return err
	}
	if s.Survives == nil || s.Replication == nil || s.Disks == nil || *s.Workers.Healthy != s.Workers.Total ||
		!d.repaired(s) || s.Survives.Disks < 2 || s.Survives.Hosts < 1 || s.SurvivesByTier["2"].Hosts < 1 {
		return fmt.Errorf("%s, disks %+v, replication %+v, survives %+v, warnings %+v", s.State, s.Disks, s.Replication,
			s.SurvivesByTier, s.Warnings)
	}
	return nil
}

// repaired reports whether all disks work and no copy is lacking. The exception is what a lost disk had of tier 3 while
// a backup pins it: that debt, and the replaced disk, stay in the status until the pin ends.
func (d *endurance) repaired(s api.ClusterStatus) bool {
	working := s.Disks.Healthy + s.Disks.Slow
	if working == s.Disks.Total && s.Replication.PendingOperations == 0 {
		return true
	}
	pins, err := d.east.admin.Backups(d.t.Context())
	debt := s.Replication.DebtBytes
	return err == nil && len(pins.Backups) > 0 && debt["1"]+debt["2"] == 0 && debt["3"] > 0 &&
		working == len(d.east.nodes)*len(d.east.nodes[0].disks)
}

// withoutFragileLoad pauses the load of tiers 2 and 3, waits for the followers of tier 2, and calls do.
func (d *endurance) withoutFragileLoad(do func()) {
	d.fragileLoad.Lock()
	defer d.fragileLoad.Unlock()
	pause(d.t.Context(), 2*time.Second) // the status does not show a lag of up to a second
	d.await("the followers", d.healed)
	do()
}

// loseDisk destroys a disk, and later puts an empty one in its place. Tier 3 does not survive that, so its files are
// verified before, and deleted afterwards.
func (d *endurance) loseDisk(n *secureNode) {
	disk := n.disks[d.chance.IntN(len(n.disks))]
	inState := func(states ...string) func() error {
		return func() error {
			disks := d.worker(n).Disks
			return unless(slices.ContainsFunc(disks, func(x api.Disk) bool {
				return x.Path == disk && slices.Contains(states, x.State)
			}), "%s is not %s: %+v", disk, states, disks)
		}
	}
	d.withoutFragileLoad(func() {
		v := &visit{endurance: d, area: &area{}, conn: d.east.admin}
		for _, path := range d.ledger.below("/cache/") {
			require.NoError(d.t, v.verify(path))
		}
		require.NoError(d.t, os.Rename(disk, disk+".lost"))
		d.await("the removal of the disk", func() error { return os.RemoveAll(disk + ".lost") })
		d.await("a report of the disk", inState(api.DiskMissing, api.DiskFailed))
		for _, path := range d.ledger.below("/cache/") {
			d.await("the deletion of "+path, func() error { return v.remove(path) })
		}
	})
	d.outage()
	require.NoError(d.t, os.Mkdir(disk, 0o750))
	d.await("the new disk", inState(api.DiskHealthy, api.DiskSlow))
}

func (d *endurance) flipAndScrub(*secureNode) {
	var flipped lie
	d.withoutFragileLoad(func() {
		d.await("a volume with content", func() error {
			n := d.east.nodes[d.chance.IntN(len(d.east.nodes))]
			names, _ := filepath.Glob(n.disks[d.chance.IntN(len(n.disks))] + "/volumes/t[12]/*.vol")
			if len(names) > 0 {
				flipped = flipByte(d.t, nil, names[d.chance.IntN(len(names))])
			}
			return unless(flipped.name != "", "there is none")
		})
	})
	d.east.nodes[0].soon("scrub")
	d.await("the repair of "+flipped.name, func() error {
		whole, gone := flipped.is(d.t)
		return unless(whole || gone, "the byte at %d is still wrong", flipped.at)
	})
}

// upgrade restarts the nodes one at a time with the next version, and finalizes.
func (d *endurance) upgrade(program string) {
	for _, s := range []*secureCluster{d.west, d.east} {
		for _, n := range s.nodes {
			n.stop()
			n.program = program
			n.restart()
			d.await("the cluster to heal", d.healed)
		}
		s.nodes[0].soon("upgrade", "finalize")
		d.await("the new version", func() error {
			after, err := s.admin.Status(d.t.Context())
			return unless(after.ClusterVersion > model.ClusterVersion, "it is %d: %v", after.ClusterVersion, err)
		})
	}
}

// rotateKey rewrites all encrypted content under a new key, while the faults continue.
func (d *endurance) rotateKey() {
	d.east.nodes[0].must("keyring", "rotate", d.ring)
	d.await("the new key", func() error { return d.keyIs(2, "active") })
	d.await("the rewrite to start", func() error { _, err := d.east.admin.Rewrite(d.t.Context(), 0); return err })
}

func (d *endurance) keyIs(version int64, states ...string) error {
	s, err := d.east.admin.Status(d.t.Context())
	return unless(s.Encryption != nil && slices.ContainsFunc(s.Encryption.Keys, func(k api.KeyVersion) bool {
		return k.Version == version && slices.Contains(states, k.State)
	}), "%+v %v", s.Encryption, err)
}
