package simtest

import (
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// This file has what the operator of a seed does before the disaster. No step waits for the previous one to end, so a
// removal can meet a drain, a repair or a host that is down.

// routine performs one step, unless the earlier ones have left the cluster without a master.
func (d *disaster) routine() {
	s := d.story
	if !s.world.RunUntil(func() bool { return s.master() != nil && s.master().ready }, 10*time.Second) {
		return
	}
	d.host = s.master()
	others := slices.DeleteFunc(s.currentHosts(), func(h *host) bool { return h == d.host })
	target := d.shuffled(s.hosts)[0]
	switch step := d.random.IntN(8); {
	case step < 3 && len(others) > 1 && len(others) == len(s.hosts)-1:
		// Its log falls behind, while compaction moves files that it knows.
		if d.random.IntN(2) == 0 {
			d.thinOut() // so that some records move twice
		}
		d.stale = d.shuffled(others)[0]
		d.logf("%s stops early", d.stale.name)
		d.stale.turnOff(step == 0)
		s.world.Run(5 * time.Second) // it is decommissioned, and the open volumes are sealed
		d.thinOut()
		d.pause(40 * time.Second) // its readers' pins may have to expire before a volume is dropped
	case step < 4:
		d.thinOut()
	case step == 4:
		d.startDrain(target, d.drawDiskOf(target))
	case step == 5:
		d.logf("maintenance of %s", target.name)
		if d.maintenance(target, 20*time.Second).Error == nil && !target.gone {
			s.count("maintenance")
			d.pause(time.Second) // the operator does not wait until it is safe
			target.node.Crash(false)
		}
	default:
		// Most removals are refused at first. The operator then drains, as the error advises, but may not wait enough.
		diskID := d.drawDiskOf(target)
		if !d.removeUnforced(target, diskID) && target != d.host && d.startDrain(target, diskID) {
			d.pause(20 * time.Second)
			d.removeUnforced(target, diskID)
		}
	}
	d.pause(3 * time.Second)
}

// startDrain drains a worker, or one of its disks, and reports whether the cluster has accepted that.
func (d *disaster) startDrain(h *host, diskID string) bool {
	d.logf("drain %s %s", h.name, diskID)
	r := ask[*messages.StartJobReply](d.probe, gatewayPath,
		&messages.DrainWorker{Header: d.header(), Node: string(h.name), Disk: diskID})
	if r.Error == nil {
		d.story.count("drain")
	}
	return r.Error == nil
}

// drawDiskOf returns the id of one of a host's disks, or "" for all of them.
func (d *disaster) drawDiskOf(h *host) string {
	if len(h.disks) == 0 || d.random.IntN(2) == 0 {
		return ""
	}
	return h.disks[d.random.IntN(len(h.disks))].id()
}

// thinOut deletes most large files, so that compaction moves the others and drops their volumes.
func (d *disaster) thinOut() {
	d.logf("most files are deleted")
	for _, path := range d.filesOf(d.host).paths() {
		if !strings.HasPrefix(path, "/models/") && d.random.IntN(3) != 0 {
			d.send(gatewayPath, &messages.Delete{Header: d.header(), Tenant: clientTenant, Path: path})
		}
	}
	d.writeSome(10)
	d.pause(8 * time.Second)
}

// removeUnforced removes a worker, or one of its disks. If the cluster accepts that, no file may depend on them.
func (d *disaster) removeUnforced(h *host, diskID string) (accepted bool) {
	s := d.story
	r := ask[*messages.RemoveNodeReply](d.probe, gatewayPath,
		&messages.RemoveNode{Header: d.header(), Node: string(h.name), Disk: diskID})
	d.logf("rm %s %s: %v", h.name, diskID, r.Error)
	if r.Error != nil {
		return false
	}
	s.count("removal")
	var staying []*disk
	for _, other := range s.hosts {
		staying = append(staying, other.allDisks()...)
	}
	everywhere := d.recordsOn(staying)
	rest := d.recordsOn(slices.DeleteFunc(staying, func(o *disk) bool {
		return o.host == h && (diskID == "" || o.id() == diskID)
	}))
	all := d.filesOf(d.host)
	for _, path := range all.paths() {
		require.False(d.t, everywhere.hold(all[path]) && !rest.hold(all[path]),
			"a removal without --force has lost %s: %s", path, d.describeVolumeOf(all[path]))
	}
	if diskID == "" {
		d.pause(time.Second)
		h.turnOff(false)
	}
	return true
}
