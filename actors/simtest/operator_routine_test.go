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
		d.logf("drain %s", target.name)
		if ask[*messages.StartJobReply](d.probe, gatewayPath, &messages.DrainWorker{
			Header: d.header(), Node: string(target.name), Disk: d.drawDiskOf(target),
		}).Error == nil {
			s.count("drain")
		}
	case step == 5:
		d.logf("maintenance of %s", target.name)
		if d.maintenance(target, 20*time.Second).Error == nil && !target.gone {
			s.count("maintenance")
			d.pause(time.Second) // the operator does not wait until it is safe
			target.node.Crash(false)
		}
	default:
		d.removeUnforced(target, d.drawDiskOf(target))
	}
	d.pause(3 * time.Second)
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
func (d *disaster) removeUnforced(h *host, diskID string) {
	s := d.story
	r := ask[*messages.RemoveNodeReply](d.probe, gatewayPath,
		&messages.RemoveNode{Header: d.header(), Node: string(h.name), Disk: diskID})
	d.logf("rm %s %s: %v", h.name, diskID, r.Error)
	if r.Error != nil {
		return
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
}
