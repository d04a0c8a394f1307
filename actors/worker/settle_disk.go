package worker

import (
	"fmt"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

// settled is the result of one step at the disk.
type settled struct {
	ask       *messages.SettleVolume
	end       uint64
	digest    []byte // set when the copy is complete
	absent    bool   // there is no copy that could be completed
	why       string // why the existing copy is unusable; empty if there is none
	discarded bool   // the fetched copy was deleted
	beside    *volume.Replacement
	err       error
}

// firstSettle inspects the local copy. It adopts a copy of an older replica generation, trims it to the sealed length,
// and seals it if it is complete.
func firstSettle(volumes *volume.Store, m *messages.SettleVolume) *settled {
	id := model.VolumeID(m.Volume)
	state, here := volumes.State(id)
	adopted := false
	switch {
	case !here:
		return &settled{ask: m, absent: true}
	case state.Broken:
		return &settled{ask: m, absent: true, why: state.Damage}
	case state.ReplicaGen > m.ReplicaGen || state.Generation > m.Generation:
		return &settled{ask: m, err: model.Errorf(model.CodeConflict, "settle volume",
			"the copy of volume %d is of generation %d and replica generation %d, not %d and %d; it is left alone",
			m.Volume, state.Generation, state.ReplicaGen, m.Generation, m.ReplicaGen)}
	case state.ReplicaGen == m.ReplicaGen && state.Generation < m.Generation:
		if err := followReopening(volumes, m); err != nil {
			return &settled{ask: m, err: err}
		}
		adopted = true
	case state.Generation < m.Generation:
		return &settled{
			ask: m, absent: true,
			why: fmt.Sprintf("it is of generation %d, and the volume was sealed at %d", state.Generation, m.Generation),
		}
	case state.ReplicaGen < m.ReplicaGen:
		if err := volumes.Adopt(id, m.Generation, m.ReplicaGen); err != nil {
			return &settled{ask: m, err: err}
		}
		adopted = true
	case !state.Fenced:
		if _, err := volumes.Fence(id); err != nil {
			return &settled{ask: m, err: err}
		}
	}
	end, err := volumes.Trim(id, m.SealedEnd)
	if err != nil {
		return &settled{ask: m, err: err}
	}
	// An adopted or suspect copy is read again, even if it is already sealed.
	return sealIfWhole(volumes, m, end, adopted || m.Replace)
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
func sealIfWhole(volumes *volume.Store, m *messages.SettleVolume, end uint64, again bool) *settled {
	s := &settled{ask: m, end: end}
	if end < max(m.SealedEnd, volume.DataStart) {
		return s
	}
	s.digest, s.err = volumes.Settle(model.VolumeID(m.Volume), end, m.Digest, again)
	return s
}

// filling is a fetched piece to be written.
type filling struct {
	volumes *volume.Store
	ask     *messages.SettleVolume
	at      uint64
	data    []byte
	why     string // why the existing copy is replaced; empty if there is none
	beside  *volume.Replacement
}

// begin creates a new copy. If one exists already, the new copy is written beside it and replaces it only when
// complete.
func (f *filling) begin() error {
	id, tier := model.VolumeID(f.ask.Volume), model.Tier(f.ask.Tier)
	if f.why == "" {
		return f.volumes.Receive(tier, id, f.ask.Generation, f.ask.ReplicaGen)
	}
	if state, here := f.volumes.State(id); here && !state.Broken && !state.Fenced {
		if _, err := f.volumes.Fence(id); err != nil {
			return err
		}
	}
	var err error
	f.beside, err = f.volumes.Replace(tier, id, f.ask.Generation, f.ask.ReplicaGen)
	return err
}

// piece writes the bytes, and finishes a copy that has its full length.
func (f *filling) piece() *settled {
	fill := f.volumes.Fill
	if f.beside != nil {
		fill = func(_ model.VolumeID, at uint64, data []byte) error { return f.beside.Fill(at, data) }
	}
	s := &settled{ask: f.ask, end: f.at, beside: f.beside}
	if len(f.data) > 0 {
		if s.err = fill(model.VolumeID(f.ask.Volume), f.at, f.data); s.err != nil {
			return s
		}
	}
	s.end += uint64(len(f.data))
	if f.beside == nil {
		return sealIfWhole(f.volumes, f.ask, s.end, false)
	}
	if s.end >= f.ask.SealedEnd {
		s.beside = nil
		s.digest, s.err = f.beside.Finish(f.ask.Digest, f.why)
	}
	return s
}
