package fsck

import (
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// diskCheck is the part of a check that concerns one disk.
type diskCheck struct {
	*check
	disk    *recovery.Disk
	states  map[model.VolumeID]volume.State
	behind  map[model.VolumeID]bool      // copies that are catching up
	covered map[model.VolumeID]*coverage // the records that were read as part of files
}

// openDisks opens each disk behind an overlay, and reports those that are missing.
func (c *check) openDisks() (*recovery.Disks, error) {
	disks, err := recovery.OpenDisks(c.dir, func(path string) (vfs.FS, error) {
		below, err := c.opt.OpenDisk(path)
		return newOverlay(below), err
	}, c.opt.Disks...)
	if err != nil {
		return nil, err
	}
	for _, path := range c.opt.Disks {
		if err := disks.Errors[path]; err != nil {
			c.report.add(Problem{Kind: KindDisk, Message: path + ": " + message(err)})
		}
	}
	for _, missing := range disks.Missing {
		c.report.add(Problem{Kind: KindDisk, Message: disks.WhyMissing(missing)})
	}
	for _, d := range disks.Open {
		c.disks = append(c.disks, &diskCheck{check: c, disk: d})
		// The disk with an empty path is the data directory itself.
		if d.Path != "" {
			c.report.Disks = append(c.report.Disks, d.Path)
		}
	}
	c.eachDisk((*diskCheck).countVolumes)
	return disks, nil
}

func (c *check) eachDisk(step func(*diskCheck)) {
	for _, d := range c.disks {
		step(d)
	}
}

// holderOf returns the disk from which the files of a volume are read, or nil. A node has two copies while a volume
// moves between its disks. holderOf prefers one that is not catching up, and scanVolumes reads the other one.
func (c *check) holderOf(row *messages.VolumeRow) (best *diskCheck) {
	for _, d := range c.disks {
		// row is nil if an extent refers to a volume that the catalog does not have.
		if row != nil && d.holdsReplica(row) && (best == nil || best.behind[model.VolumeID(row.Id)]) {
			best = d
		}
	}
	return best
}

// add reports a problem of a volume on this disk.
func (c *diskCheck) add(p Problem) {
	p.Disk = c.disk.Path
	c.report.add(p)
}
