package disk

import (
	"fmt"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

// settled is the result of one step at the disk.
type settled struct {
	req         *messages.SettleVolume
	end         uint64
	digest      []byte // set when the copy is complete
	absent      bool   // there is no copy that could be completed
	why         string // why the existing copy is unusable; empty if there is none
	discarded   bool   // the fetched copy was deleted
	replacement *volume.Replacement
	err         error
}

// firstSettle inspects the local copy. It adopts a copy of an older replica generation, trims it to the sealed length,
// and seals it if it is complete.
func firstSettle(volumes *volume.Store, m *messages.SettleVolume) *settled {
	id := model.VolumeID(m.Volume)
	state, here := volumes.State(id)
	if !here {
		return &settled{req: m, absent: true}
	}
	if err := noteRow(volumes, m); err != nil {
		return &settled{req: m, err: err}
	}
	// The copy is longer than the sealed volume, and the master has asked not to trim such a copy. Its tail may have
	// records that the catalog counts as lost.
	keepsTail := state.ReplicaGen < m.KeepTailBelow && state.Generation >= m.Generation && state.End > m.SealedEnd
	switch {
	case state.Broken:
		return &settled{req: m, absent: true, why: state.Damage}
	// A replica fails the order. A fragment is settled, and keeps its tail below.
	case keepsTail && m.Erasure == 0:
		return &settled{req: m, err: model.Errorf(model.CodeConflict, "settle volume",
			"the copy of volume %d has records that the catalog does not expect yet; it is not trimmed", m.Volume)}
	// The order is outdated: the copy belongs to a later membership of this disk, or to a later reopening.
	case state.ReplicaGen > m.ReplicaGen || state.Generation > m.Generation:
		return &settled{req: m, err: model.Errorf(model.CodeConflict, "settle volume",
			"the copy of volume %d is of generation %d and replica generation %d, not %d and %d; it is left alone",
			m.Volume, state.Generation, state.ReplicaGen, m.Generation, m.ReplicaGen)}
	case state.Fragment != fragmentOf(m):
		return &settled{req: m, absent: true, why: "it has another fragment than its member"}
	// This is the ordered copy, but it has missed a reopening of the volume.
	case state.ReplicaGen == m.ReplicaGen && state.Generation < m.Generation:
		if err := followReopening(volumes, m); err != nil {
			return &settled{req: m, err: err}
		}
	case state.Generation+1 == m.Generation && m.SealedEnd <= m.GenerationStart:
		// An adopted copy has missed a reopening after which nothing was committed.
		if err := volumes.Adopt(id, state.Generation, m.ReplicaGen); err != nil {
			return &settled{req: m, err: err}
		}
		if err := followReopening(volumes, m); err != nil {
			return &settled{req: m, err: err}
		}
	// The copy has missed a reopening after which records were committed, or several reopenings. Its bytes may differ
	// from those of the volume, so it is replaced.
	case state.Generation < m.Generation:
		return &settled{
			req: m, absent: true,
			why: fmt.Sprintf("it is of generation %d, and the volume was sealed at %d", state.Generation, m.Generation),
		}
	// A copy from an earlier membership of this disk is reused under the new number, and verified below.
	case state.ReplicaGen < m.ReplicaGen:
		if err := volumes.Adopt(id, m.Generation, m.ReplicaGen); err != nil {
			return &settled{req: m, err: err}
		}
	case !state.Fenced:
		if _, err := volumes.Fence(id); err != nil {
			return &settled{req: m, err: err}
		}
	}
	keep := m.SealedEnd
	if keepsTail {
		keep = state.End // fragments that are reported later may complete its records
	}
	end, err := volumes.Trim(id, keep)
	if err != nil {
		return &settled{req: m, err: err}
	}
	return sealIfWhole(volumes, m, min(end, max(m.SealedEnd, volume.DataStart)))
}

// saveBeforeTrim quarantines a duplicate of an inherited copy that is longer than its volume. Its further records may
// be writes that a takeover has lost, or live records that the old master has moved there.
func saveBeforeTrim(volumes *volume.Store, m *messages.SettleVolume) error {
	state, here := volumes.State(model.VolumeID(m.Volume))
	// Only a copy of an older replica generation is being adopted. One that has the ordered number is already known to
	// this master's catalog.
	if !here || state.Broken || state.ReplicaGen >= m.ReplicaGen || state.End <= max(m.SealedEnd, volume.DataStart) {
		return nil
	}
	return volumes.CopyAside(state.ID, "it was adopted, and had records that the catalog does not know")
}

// noteRow rejects an order that a newer one has overtaken on its way here. A sealed volume can grow, so the older order
// could trim a verified copy.
func noteRow(volumes *volume.Store, m *messages.SettleVolume) error {
	return volumes.NoteRow(model.VolumeID(m.Volume), volume.RowVersion{Epoch: epochOf(m), Index: m.RowIndex})
}

// followReopening moves a volume's only copy to a generation that is in the log but that the copy never opened, because
// the volume was sealed before the order arrived. Bytes beyond the start of that generation belong to the previous one.
// No file refers to them, so they are trimmed.
func followReopening(volumes *volume.Store, m *messages.SettleVolume) error {
	id := model.VolumeID(m.Volume)
	if _, err := volumes.Fence(id); err != nil {
		return err
	}
	if _, err := volumes.Trim(id, min(m.SealedEnd, m.GenerationStart)); err != nil {
		return err
	}
	return volumes.Adopt(id, m.Generation, m.ReplicaGen)
}

// sealIfWhole compares a copy that has its full length with the digest of its row.
func sealIfWhole(volumes *volume.Store, m *messages.SettleVolume, end uint64) *settled {
	s := &settled{req: m, end: end}
	if end < max(m.SealedEnd, volume.DataStart) {
		return s
	}
	s.digest, s.err = volumes.Settle(model.VolumeID(m.Volume), end, m.Digest)
	return s
}

// filling is a fetched piece to be written.
type filling struct {
	volumes     *volume.Store
	req         *messages.SettleVolume
	at          uint64
	data        []byte
	why         string // why the existing copy is replaced; empty if there is none
	replacement *volume.Replacement
}

// begin creates a new copy. If one exists already, the new copy is written next to it and replaces it only when
// complete.
func (f *filling) begin() error {
	id := model.VolumeID(f.req.Volume)
	tier := model.Tier(f.req.Tier)
	if f.why == "" {
		return f.volumes.Receive(tier, id, f.req.Generation, f.req.ReplicaGen, fragmentOf(f.req))
	}
	if state, here := f.volumes.State(id); here && !state.Broken && !state.Fenced {
		if _, err := f.volumes.Fence(id); err != nil {
			return err
		}
	}
	var err error
	f.replacement, err = f.volumes.Replace(tier, id, f.req.Generation, f.req.ReplicaGen, fragmentOf(f.req))
	return err
}

// piece writes the bytes, and finishes a copy that has its full length.
func (f *filling) piece() *settled {
	fill := f.volumes.Fill
	if f.replacement != nil {
		fill = func(_ model.VolumeID, at uint64, data []byte) error { return f.replacement.Fill(at, data) }
	}
	s := &settled{req: f.req, end: f.at, replacement: f.replacement}
	if len(f.data) > 0 {
		if s.err = fill(model.VolumeID(f.req.Volume), f.at, f.data); s.err != nil {
			return s
		}
	}
	s.end += uint64(len(f.data))
	if f.replacement == nil {
		return sealIfWhole(f.volumes, f.req, s.end)
	}
	if s.end >= f.req.SealedEnd {
		s.replacement = nil
		s.digest, s.err = f.replacement.Finish(f.req.Digest, f.why)
	}
	return s
}
