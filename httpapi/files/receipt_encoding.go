package files

import (
	"cmp"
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
		away: stat.Away, silent: stat.Silent,
	}
	r.extents, _ = c.Env.Gateway.Extents(ctx, c.Tenant(), path, stat.Row)
	converting := func(v *messages.VolumeRow) bool { return len(v.ConvertBytes) > 0 }
	if !stat.Unchecked && slices.ContainsFunc(r.volumes, converting) {
		rules, _ := c.Env.Gateway.EncodingRules(ctx, c.Tenant())
		if status, err := c.Env.Gateway.Cluster(ctx); err == nil {
			r.noteWanted(encoding.For(rules, path).GetErasure(), status.Cluster.GetSettings().GetErasureMinBytes())
		}
	}
	return r
}

// noteWanted sets erasureWanted if a record of at least minBytes is in a volume that awaits conversion to a scheme.
func (r *Receipt) noteWanted(scheme uint32, minBytes uint64) {
	volumes := r.volumesByID()
	for _, e := range r.extents {
		if v := volumes[e.Volume]; e.BodyBytes >= minBytes && !v.Scheme().Coded() && v.GetConvertBytes()[scheme] > 0 {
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
		ErasureWanted: r.erasureWanted.String(), SurvivesLosses: model.MaxFragments, Encrypted: r.row.Encryption != nil,
	}
	for _, v := range r.volumes {
		a.Erasure = cmp.Or(a.Erasure, v.Scheme().String())
		a.SurvivesLosses = min(a.SurvivesLosses, max(-1, inventory.Tolerates(v, func(m *messages.VolumeMember) bool {
			return holdsCommitted(v, m) && !slices.Contains(r.away, m.Disk) &&
				!slices.Contains(r.silent, messages.NodeOf(m.Disk))
		})))
	}
	volumes := r.volumesByID()
	for _, e := range r.extents {
		a.DiskBytes += int64(e.RecordBytes) * int64(len(volumes[e.Volume].GetMembers()))
		a.Compressed = a.Compressed || e.BodyBytes < e.ContentBytes()
		a.Encrypted = a.Encrypted || e.Encoding.GetKey() != 0
	}
	return a
}

// holdsCommitted reports whether a member is known to have all committed records: it was verified, or each write has
// waited for it.
func holdsCommitted(v *messages.VolumeRow, m *messages.VolumeMember) bool {
	awaited := m == v.Members[0] || model.Tier(v.Tier) == model.TierCritical || v.Scheme().Coded()
	return !m.Damaged && !m.Absent && (m.Verified || m.Job == 0 && awaited)
}
