package durability

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// The failure domain of a volume is the level at which its members must be apart. That is the host, unless the cluster
// has only one: then it is the disk. A volume that was written in this way keeps the disk as its domain until its
// members have spread over the hosts that joined later. Otherwise a second host would leave three copies on one host
// counting as one, and repair would delete one of them, or could not rebuild a fragment at all.

// IsSingleHost reports whether disks are the failure domain: one worker stays, and it has several disks. Only an
// operator changes the answer. A worker that is down still counts until it is drained or removed, and a disk until it
// is replaced or removed. workers are by node id.
//
// Several workers on one host do not qualify. That is usually a test in which --host was forgotten, and their disks are
// then directories on one device.
func IsSingleHost(settings *messages.Settings, workers map[string]*messages.WorkerRow) bool {
	if !settings.GetAcrossDisks() {
		return false
	}
	staying := 0
	disks := 0
	for node, w := range workers { // counts: the order does not matter
		if w.State == messages.WorkerState_LEFT || w.Draining {
			continue
		}
		staying++
		if staying > 1 {
			return false
		}
		if len(w.Disks) == 0 { // it has at most one, and listing that would allocate for every log entry
			continue
		}
		for _, d := range w.ContentDisks(node) {
			// The disk is healthy, failed or missing.
			if d.State < messages.DiskState_DISK_REPLACED {
				disks++
			}
		}
	}
	return disks > 1
}

// DomainIn returns the failure domain of new volumes.
func DomainIn(cluster *messages.ClusterRow) Level {
	if cluster.GetSingleHost() {
		return Disk
	}
	return Host
}

// DomainOf returns the failure domain of a volume.
func DomainOf(cluster *messages.ClusterRow, row *messages.VolumeRow) Level {
	// Archive marks a volume for the archive of the catalog, whose copies may share a host even in a cluster with
	// several.
	if cluster.GetSettings().GetAcrossDisks() && (row.SharesHosts || row.Archive) {
		return Disk
	}
	return DomainIn(cluster)
}

// SameDomains reports whether two cluster rows give every volume the same failure domain.
func SameDomains(a, b *messages.ClusterRow) bool {
	return DomainIn(a) == DomainIn(b) && a.GetSettings().GetAcrossDisks() == b.GetSettings().GetAcrossDisks()
}

// Counted returns the level at which receipts and totals count the copies of a volume. It needs no cluster row.
// SharesHosts marks a volume that was written with the disk as its failure domain.
func Counted(row *messages.VolumeRow) Level {
	if row.SharesHosts {
		return Disk
	}
	return Host
}

// unlimitedPerHost is the PerHost of a shape whose failure domain is the disk. No volume has more members.
const unlimitedPerHost = model.MaxFragments

// By returns s with a failure domain, Disk or Host. Members that only need separate disks still prefer separate hosts.
func (s Shape) By(domain Level) Shape {
	if domain == Disk {
		s.PerHost = unlimitedPerHost
	}
	return s
}

// Domain returns the failure domain of a shape.
func (s Shape) Domain() Level {
	if s.PerHost == unlimitedPerHost {
		return Disk
	}
	return Host
}

// ForMove returns the shape of the volume for content that survives now, and that a job moves to a volume of shape s.
// Content that was written on a single host survives more lost disks than lost hosts. While the hosts are too few for
// s, it keeps that only in a volume whose members share hosts, too.
func (t *Topology) ForMove(cluster *messages.ClusterRow, now Survival, s Shape) Shape {
	if cluster.GetSettings().GetAcrossDisks() && now[Disk] > now[Host] && !t.Fits(s) {
		return s.By(Disk)
	}
	return s
}

// Shortfall returns how many failure domains a shape needs, and how many of those the disks provide.
func (t *Topology) Shortfall(s Shape) (needs, has int) {
	if s.Domain() == Disk {
		return s.Members, t.Places(s)
	}
	perHost := max(1, s.PerHost)
	return (s.Members + perHost - 1) / perHost, t.Places(s) / perHost
}

// Count returns the number of disks or of hosts.
func (t *Topology) Count(domain Level) int {
	if domain == Disk {
		return t.count
	}
	return t.Hosts()
}

// DomainID identifies the disk or the host of a location.
func (a Location) DomainID(domain Level) string {
	if domain == Disk {
		return a.Disk
	}
	return a.Host
}

// Crowded reports whether a host has more members of a volume than its scheme allows.
func Crowded(row *messages.VolumeRow, locate Locator) bool {
	onHost := make(map[string]int)
	for _, m := range row.Members {
		at, _ := locate(m.Disk)
		onHost[at.Host]++
		if onHost[at.Host] > row.Scheme().PerHost() {
			return true
		}
	}
	return false
}
