package files

import (
	"context"
	"slices"

	"tiercel/cluster/encoding"
	"tiercel/cluster/inventory"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// CurrentReceipt returns the receipt of a file from a Stat with volumes. If a further lookup fails, it leaves out the
// bytes on disk or the wanted scheme.
func CurrentReceipt(c *request.Call, ctx context.Context, path string, stat *messages.StatReply) Receipt {
	r := Receipt{
		path: path, row: stat.Row, volumes: stat.Volumes, factor: stat.ReplicationFactor,
		wanted: stat.CopiesWanted, epoch: model.Epoch{Generation: stat.EpochGeneration, Term: stat.EpochTerm},
		away: slices.Concat(stat.Away, stat.Faults.GetDisks()), silent: stat.Silent, faults: stat.Faults,
		locations: stat.Locations,
	}
	r.extents, _ = c.Env.Gateway.Extents(ctx, c.Tenant(), path, stat.Row)
	converting := func(v *messages.VolumeRow) bool { return len(v.ConvertBytes) > 0 }
	// The wanted scheme costs two more lookups, so it is computed only if a volume has records to convert.
	if !stat.Unchecked && slices.ContainsFunc(r.volumes, converting) {
		rules, _ := c.Env.Gateway.EncodingRules(ctx, c.Tenant())
		if status, err := c.Env.Gateway.Cluster(ctx); err == nil {
			r.noteWanted(encoding.For(rules, path).GetErasure(), status.Cluster.GetSettings())
		}
	}
	return r
}

// noteWanted sets erasureWanted if a record that is large enough for a scheme awaits conversion to it.
func (r *Receipt) noteWanted(scheme uint32, settings *messages.Settings) {
	volumes := r.volumesByID()
	for _, e := range r.extents {
		large := encoding.LargeEnough(settings, e.BodyBytes, e.ContentBytes(), r.row.SizeBytes)
		// A volume counts only its total of bytes to convert, by scheme. So a record is taken to be among them if it is
		// large enough, is still in replicas, and its volume has bytes for this scheme.
		if v := volumes[e.Volume]; large && !v.Scheme().Coded() && v.GetConvertBytes()[scheme] > 0 {
			r.erasureWanted = model.Scheme(scheme)
		}
	}
}

func (r *Receipt) volumesByID() map[uint64]*messages.VolumeRow {
	volumes := map[uint64]*messages.VolumeRow{}
	for _, v := range r.volumes {
		volumes[v.Id] = v
	}
	return volumes
}

// encoded reports whether the receipt says how the file is stored. That of plain replicas does not.
func (r *Receipt) encoded() bool {
	return len(r.volumes) > 0 && (r.erasureWanted.Coded() || r.row.Encryption != nil ||
		slices.ContainsFunc(r.volumes, func(v *messages.VolumeRow) bool { return v.Scheme().Coded() }) ||
		slices.ContainsFunc(r.extents, func(e *messages.Extent) bool { return e.Encoding != nil }))
}

// Encoding returns how the file is stored, or nil if it is in no volume.
func (r *Receipt) Encoding() *api.FileEncoding {
	if len(r.volumes) == 0 {
		return nil
	}
	a := &api.FileEncoding{
		ErasureWanted: r.erasureWanted.String(), SurvivesLosses: r.place().Hosts(), Encrypted: r.row.Encryption != nil,
	}
	for _, v := range r.volumes {
		// The first coded volume gives the scheme. That of a volume with replicas is "".
		if a.Erasure == "" {
			a.Erasure = v.Scheme().String()
			a.PerHost = PerHost(v.Erasure)
		}
	}
	volumes := r.volumesByID()
	for _, e := range r.extents {
		// RecordBytes is what each member stores: a whole copy, or one fragment.
		a.DiskBytes += int64(e.RecordBytes) * int64(len(volumes[e.Volume].GetMembers()))
		// BodyBytes is the size as stored, after any compression.
		a.Compressed = a.Compressed || e.BodyBytes < e.ContentBytes()
		a.Encrypted = a.Encrypted || e.Encoding.GetKey() != 0
	}
	return a
}

func (r *Receipt) place() inventory.Receipt {
	return inventory.Receipt{Volumes: r.volumes, Locations: r.locations, Away: r.away, Faults: r.faults}
}
