package catalog

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// files answers lookups of files and listings, from the catalog or from a view.
type files struct {
	cat interface {
		Applied() uint64
		Page(*messages.List) *messages.ListReply
		Query(*messages.Query) *messages.QueryReply
		Cluster() *messages.ClusterRow
		Version(tenant, path string, id uint64) *messages.FileRow
		Part(tenant string, ref *messages.MultipartRef) *messages.FileRow
		Newest(tenant, path string) *messages.FileRow
		Manifest(id, first uint64, most int) []*messages.Extent
		ManifestRange(file *messages.FileRow, from, to uint64, most int) (extents []*messages.Extent, start uint64)
		Volume(id uint64) (*messages.VolumeRow, bool)
		Worker(node string) (*messages.WorkerRow, bool)
	}
}

// answer answers a Stat, a List, a Query or a ReadManifest.
func (c files) answer(item *messages.LookupItem) *messages.LookupAnswer {
	if m := item.GetList(); m != nil {
		reply := c.cat.Page(m)
		if m.Tenant == model.SystemTenant { // the archive replaces such files
			for _, f := range reply.Files {
				volumes := c.volumesOf(f.Row.GetExtents())
				// The rows alone do not show these two dangers: all copies are on failed disks, or there will never be
				// a second one.
				f.Unreadable = f.Unreadable || slices.ContainsFunc(volumes, c.onFailedDisks)
				f.SingleCopy = slices.ContainsFunc(volumes, c.wantsOneCopy)
			}
		}
		reply.Header = messages.ReplyHeader(m.Header)
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_List{List: reply}}
	}
	if m := item.GetQuery(); m != nil {
		reply := c.cat.Query(m)
		reply.Header = messages.ReplyHeader(m.Header)
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_Query{Query: reply}}
	}
	if m := item.GetStat(); m != nil {
		reply := c.stat(m, nil)
		reply.Header = messages.ReplyHeader(m.Header)
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_Stat{Stat: reply}}
	}
	return &messages.LookupAnswer{Kind: &messages.LookupAnswer_Manifest{Manifest: c.manifest(item.GetManifest())}}
}

// wantsOneCopy reports whether a volume is meant to have only one copy, so that repair will not add another.
func (c files) wantsOneCopy(v *messages.VolumeRow) bool {
	cluster := c.cat.Cluster()
	return tier.WantedOf(v, cluster.GetTiers(), int(cluster.GetReplicationFactor())) == 1
}

// stat answers a Stat, without a header. known belongs to the view that c reads, and may be nil.
func (c files) stat(m *messages.Stat, known *placementCache) *messages.StatReply {
	reply := &messages.StatReply{Applied: c.cat.Applied()}
	row := c.cat.Version(m.Tenant, m.Path, m.VersionId)
	if row == nil || row.DeleteMarker {
		reply.Error = messages.FromError(c.missing(m, row))
		return reply
	}
	reply.Row = row
	// A file with many extents has them in a manifest, which readers page through with ReadManifest. The whole manifest
	// is read here only on request.
	if row.Manifest == 0 || m.WithVolumes {
		// A reader needs to know who holds the extents it is given.
		extents := row.Extents
		if row.Manifest != 0 {
			extents = c.cat.Manifest(row.Manifest, 0, int(row.ManifestExtents))
		}
		p := c.placementOf(extents, known)
		reply.Volumes = p.volumes
		reply.Away = p.away
		reply.Locations = p.locations
	}
	if m.WithVolumes {
		reply.Faults = c.loggedFaults(reply.Volumes)
	}
	cluster := c.cat.Cluster()
	reply.EpochGeneration = cluster.GetGeneration()
	reply.EpochTerm = cluster.GetTerm()
	// The file is about to be copied to the path TierOf, and the caller needs the tier of that path.
	if m.TierOf != "" {
		reply.TierOf = uint32(tier.NewTable(cluster.GetTiers()).For(m.TierOf))
	}
	reply.ReplicationFactor = cluster.GetReplicationFactor()
	reply.CopiesWanted = uint32(tier.Wanted(cluster.GetTiers(), model.Tier(row.Tier),
		int(cluster.GetReplicationFactor())))
	return reply
}

// missing returns the error of a Stat that found nothing, or a delete marker. marker is the row that it found, or nil.
// If the requested version is a delete marker, or the path was deleted by one, the error names that marker.
func (c files) missing(m *messages.Stat, marker *messages.FileRow) error {
	err := model.Errorf(model.CodeNotFound, "stat", "there is no file %s", m.Path)
	switch {
	case m.VersionId == 0:
		marker = c.cat.Newest(m.Tenant, m.Path)
	case marker == nil:
		err = model.Errorf(model.CodeNotFound, "stat", "%s has no such version; it may have expired", m.Path)
	default:
		err = model.Errorf(model.CodeNotFound, "stat",
			"this version of %s is a delete marker and has no content", m.Path)
	}
	if marker != nil {
		return err.With(model.DetailDeleteMarker, namespace.MarkerName(marker))
	}
	return err
}

// volumesOf returns the rows of the volumes that hold extents, each once.
func (c files) volumesOf(extents []*messages.Extent) []*messages.VolumeRow {
	var rows []*messages.VolumeRow
	seen := make(map[uint64]bool, 4)
	for _, e := range extents {
		if seen[e.Volume] {
			continue
		}
		seen[e.Volume] = true
		if v, ok := c.cat.Volume(e.Volume); ok {
			rows = append(rows, c.withoutDecommissioned(v))
		}
	}
	return rows
}

// withoutDecommissioned hides the replicas on decommissioned workers while a whole one can be read. They may stay
// members for ever, and a receipt must not count them.
func (c files) withoutDecommissioned(row *messages.VolumeRow) *messages.VolumeRow {
	gone := func(m *messages.VolumeMember) bool {
		w, _ := c.cat.Worker(messages.NodeOf(m.Disk))
		return w.GetState() == messages.WorkerState_DECOMMISSIONED
	}
	readable := func(m *messages.VolumeMember) bool {
		w, _ := c.cat.Worker(messages.NodeOf(m.Disk))
		return m.Whole() && w.ReadState(m.Disk) == messages.WorkerState_HEALTHY
	}
	// In a coded volume, one readable member is only a fragment, and cannot stand in for the others.
	if row.State == messages.VolumeState_SEALED && !row.Scheme().Coded() &&
		slices.ContainsFunc(row.Members, gone) && slices.ContainsFunc(row.Members, readable) {
		row = proto.CloneOf(row)
		row.Members = slices.DeleteFunc(row.Members, gone)
	}
	return row
}

// away returns the members of the volumes that are down or have left. Readers need not wait for them.
func (c files) away(rows []*messages.VolumeRow) (disks []string) {
	for _, row := range rows {
		for _, m := range row.Members {
			w, _ := c.cat.Worker(messages.NodeOf(m.Disk))
			if w.ReadState(m.Disk) >= messages.WorkerState_UNREACHABLE && !slices.Contains(disks, m.Disk) {
				disks = append(disks, m.Disk)
			}
		}
	}
	return disks
}

// loggedFaults returns the members of the volumes whose disks are not healthy, or nil. Readers may still try them, but
// a receipt must not count them.
func (c files) loggedFaults(rows []*messages.VolumeRow) *messages.Faults {
	var disks []string
	for _, row := range rows {
		for _, m := range row.Members {
			w, _ := c.cat.Worker(messages.NodeOf(m.Disk))
			if d := w.Disk(m.Disk); d != nil && d.State != messages.DiskState_DISK_HEALTHY {
				disks = append(disks, m.Disk)
			}
		}
	}
	if disks == nil {
		return nil
	}
	slices.Sort(disks)
	return &messages.Faults{Disks: slices.Compact(disks)}
}

// onFailedDisks reports whether all copies of a volume are on unreadable disks. A node that is down counts only once it
// is decommissioned.
func (c files) onFailedDisks(row *messages.VolumeRow) bool {
	decommissioned := func(m *messages.VolumeMember) bool {
		w, _ := c.cat.Worker(messages.NodeOf(m.Disk))
		return w.GetState() >= messages.WorkerState_DECOMMISSIONED
	}
	// An incomplete copy may be waiting for the bytes that only such a node has.
	needsWhole := row.State != messages.VolumeState_OPEN && slices.ContainsFunc(row.Members, decommissioned)
	return !slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool {
		w, _ := c.cat.Worker(messages.NodeOf(m.Disk))
		d := w.Disk(m.Disk)
		// A copy that a job is still filling does not count. The states below MISSING are HEALTHY and FAILED, and a
		// failed disk may still be readable.
		return replication.Filled(m) && d.GetState() < messages.DiskState_DISK_MISSING && !d.GetUnreadable() &&
			!decommissioned(m) && (m.Whole() || !needsWhole)
	})
}

// locations returns where the nodes of the volumes are, so that readers can prefer the nearest.
func (c files) locations(rows []*messages.VolumeRow) []*messages.NodeLocation {
	all := make([]*messages.NodeLocation, 0, 4)
	seen := make(map[string]bool, 4)
	for _, row := range rows {
		for _, m := range row.Members {
			node := messages.NodeOf(m.Disk)
			if w, ok := c.cat.Worker(node); ok && !seen[node] {
				seen[node] = true
				all = append(all, &messages.NodeLocation{Node: node, Host: w.Host, Rack: w.Rack, Dc: w.Dc})
			}
		}
	}
	return all
}

func (c files) manifest(m *messages.ReadManifest) *messages.ReadManifestReply {
	reply := &messages.ReadManifestReply{Header: messages.ReplyHeader(m.Header)}
	row := c.cat.Version(m.Tenant, m.Path, m.VersionId)
	// The content is a part of a multipart upload, and not a file yet.
	if m.Part != nil {
		row = c.cat.Part(m.Tenant, m.Part)
	}
	// VersionId selects the row, and is 0 for the current one. Version is that of the row which the reader began to
	// read; pages of another one would mix two files.
	if row == nil || row.Version != m.Version || row.Manifest == 0 {
		reply.Error = messages.FromError(model.Errorf(model.CodeNotFound, "read manifest",
			"version %d of %s is gone; it was overwritten, moved or deleted while it was being read",
			m.Version, m.Path))
		return reply
	}
	// The caller wants the extents of a range of bytes. Otherwise it pages through all of them by their number.
	if m.To > 0 {
		reply.Extents, reply.Start = c.cat.ManifestRange(row, m.From, m.To, manifestPage)
	} else {
		reply.Extents = c.cat.Manifest(row.Manifest, m.First, manifestPage)
	}
	reply.Volumes = c.volumesOf(reply.Extents)
	reply.Away = c.away(reply.Volumes)
	reply.Locations = c.locations(reply.Volumes)
	return reply
}
