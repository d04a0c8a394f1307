package placement

import (
	"fmt"
	"time"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Space is the newest report of a disk, and the bytes that were granted to writes on it and that the report may lack.
type Space struct {
	Report  *messages.CapacityReport
	Granted uint64    // bytes
	Earlier uint64    // the part of Granted from before the report arrived
	At      time.Time // of the report
}

// presentFor is how long a disk's report shows that its worker is running.
const presentFor = 10 * time.Second

// Present reports whether the worker has reported its disk lately. It is false for a nil Space.
func (s *Space) Present(now time.Time) bool { return s != nil && now.Sub(s.At) < presentFor }

// DiskOf describes a disk to placement by the row of its worker, and by the master's view of it, which may be nil. It
// clears the disk type if the licence does not cover placement by it.
func DiskOf(disk string, row *messages.WorkerRow, v *messages.DiskView, cluster *messages.ClusterRow) Disk {
	// Kept ignores the expiry of the licence, which must not change where volumes are placed.
	grant := license.Of(cluster.GetLicense()).Kept()
	d := Disk{
		ID: disk, State: row.State, DiskType: row.DiskType, DC: row.Dc, Rack: row.Rack, Host: row.Host, IOLoad: -1,
		Draining: row.Draining, Reached: v.GetReached(), Suspect: v.GetSuspect(), Slow: v.GetSlow(),
		Latency: time.Duration(v.GetLatencyMicros()) * time.Microsecond, HasLatency: v.GetLatencyMicros() > 0,
		Maintenance: cluster.InMaintenance(disk, row), Busy: v.GetBusy(),
		Joined: row.RegisteredAt, Path: row.Disk(disk).GetPath(), KeepsCoding: v.GetSlowKeepsCoding(),
	}
	// A slow link makes all disks of its host slow. KeepsCoding was judged by the speed of the disk alone, and so does
	// not apply.
	if l := v.GetSlowLink(); l != nil {
		d.Slow = l.Reason()
		d.SlowLink = true
		d.KeepsCoding = false
	}
	if !grant.Has(license.DiskPlacement) {
		d.DiskType = ""
	}
	r := v.GetReport()
	if r == nil {
		return d
	}
	d.Known = true
	d.Free = r.FreeBytes
	d.Total = r.TotalBytes
	d.Failing = r.Failing
	if r.AcceptsWrites {
		// The report does not include the writes that the master has granted since.
		d.Writable = r.WritableBytes - min(r.WritableBytes, v.GrantedBytes)
	}
	d.ReadOnlyShare = cluster.GetSettings().GetReadOnlyUsedShare()
	d.Low = r.WritableBytes < RoomForVolume(r.TotalBytes)
	d.CompactionRoom = CompactionRoom(r)
	for _, t := range model.Tiers {
		room := Room(r, cluster.GetSettings().GetFullUsedShare(), t)
		d.Crowded[t] = room < int64(RoomForVolume(r.TotalBytes))
		d.Tight[t] = room < int64(Plenty(r.TotalBytes))
	}
	d.CrowdedForJobs = JobRoom(r, cluster.GetSettings().GetFullUsedShare()) < int64(RoomForVolume(r.TotalBytes))
	if r.IoLoadKnown {
		d.IOLoad = r.IoLoad
	}
	if share := cluster.GetSettings().GetFullUsedShare(); share > 0 && r.TotalBytes > 0 {
		if used := 1 - float64(r.FreeBytes)/float64(r.TotalBytes); used >= share {
			d.Watermark = fmt.Sprintf("%.0f %% of its disk are used; from %.0f %% on it gets no new volumes",
				100*used, 100*share)
		}
	}
	return d
}

// RoomForVolume returns how many bytes of a disk must be writable for a volume to be opened on it: 64 MiB, of
// a small disk less.
func RoomForVolume(total uint64) uint64 { return min(64<<20, total/32) }

// ShortOfSpace reports whether a disk has no room for another volume above its reserve. This is a later stage than
// "short of space" in Shortfall and JobRoom, which begins before tier 3 is rejected.
func ShortOfSpace(r *messages.CapacityReport) bool {
	room := r.WritableBytes
	if r.MetadataOnly { // it never has room for content
		room = r.FileSystemWritableBytes
	}
	return r.Failing == "" && r.TotalBytes > 0 && room < RoomForVolume(r.TotalBytes)
}
