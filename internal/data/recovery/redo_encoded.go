package recovery

import (
	"context"
	"io"
	"maps"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/codec"
	"tiercel/store/erasure"
)

// verbatim reports whether a file is kept and replayed as the stored bodies of its records. A replay has no keys, and
// must not put encrypted content on a disk in clear. Of other files it keeps the content.
func verbatim(row *messages.FileRow, extents []*messages.Extent) bool {
	return row.Encryption != nil ||
		slices.ContainsFunc(extents, func(e *messages.Extent) bool { return e.Encoding.GetKey() != 0 })
}

// keptForm returns what a replay needs of the body of a record.
func keptForm(body []byte, e *messages.Extent, asStored bool) ([]byte, error) {
	if asStored || e.Encoding == nil {
		return body, nil
	}
	return codec.Decode(nil, body, e.Encoding.Model(), nil)
}

// setBody makes a request store the kept form of a file. row must list the extents of a verbatim file.
func setBody(req *model.PutRequest, row *messages.FileRow, body io.Reader) {
	req.Body = body
	req.Stored = nil
	if verbatim(row, row.Extents) {
		req.Encryption = row.Encryption.Request()
		for _, e := range row.Extents {
			req.Stored = append(req.Stored, model.StoredBody{Bytes: int(e.BodyBytes), Encoding: e.Encoding.Model()})
		}
	}
}

// keepSchemes keeps the rows of the coded volumes with these extents, because the cluster may not know them.
func (k *fileSaver) keepSchemes(extents []*messages.Extent) {
	for _, e := range extents {
		if row, _ := k.cat.Volume(e.Volume); row.Scheme().Coded() && codedRow(k.part, e.Volume) == nil {
			k.part.Coded = append(k.part.Coded, row)
		}
	}
}

// pinLease is how long one attempt of a replay may take without losing its pin.
const pinLease = 7 * 24 * time.Hour

// pinSources keeps compaction from dropping the volumes that the replay reads from other nodes. A lease of 0 releases
// them.
func (r *redoRun) pinSources(ctx context.Context, lease time.Duration) error {
	pin := &messages.ReaderPin{ // the ids of other readers count up from 1
		// The id is the same in each attempt, so a repeat renews or releases the same pin.
		Id: pathHash("", r.dir), Kind: messages.PinKind_PIN_REPLAY, LeaseMs: uint64(lease.Milliseconds()),
	}
	for _, row := range r.part.Coded {
		pin.Volumes = append(pin.Volumes, row.Id)
	}
	elsewhere := slices.Clone(r.part.Away)
	for _, u := range r.part.Uploads {
		elsewhere = append(elsewhere, u.Parts...)
	}
	for _, f := range elsewhere {
		for _, e := range f.Row.GetExtents() {
			pin.Volumes = append(pin.Volumes, e.Volume)
		}
	}
	slices.Sort(pin.Volumes)
	pin.Volumes = slices.Compact(pin.Volumes)
	if len(pin.Volumes) == 0 {
		return nil
	}
	_, err := r.cluster.Ask(ctx, &messages.UpdatePin{Pin: pin})
	return err
}

func codedRow(part *messages.LostPart, volume uint64) *messages.VolumeRow {
	for _, row := range part.Coded {
		if row.Id == volume {
			return row
		}
	}
	return nil
}

// readFragments reads the body of a coded record from the members of that time. Repair may have moved the fragments
// since, so it then asks every disk for those that are missing.
func (r *redoRun) readFragments(ctx context.Context, row *messages.VolumeRow, e *messages.Extent) ([]byte, error) {
	var members, others []erasure.Holder
	for fragment := range row.Scheme().Fragments() {
		for _, disk := range r.reachableDisks {
			h := erasure.Holder{Node: disk, Fragment: fragment}
			if m := row.MemberOn(disk); m != nil && int(m.Fragment) == fragment {
				members = append(members, h)
			} else {
				others = append(others, h)
			}
		}
	}
	found := 0
	silent := make(map[string]error)
	read := erasure.NewRead(row.Scheme(), e.BodyBytes, append(members, others...), 0, e.BodyBytes)
	err := read.Run(func(h erasure.Holder, from, to uint64) (erasure.Piece, error) {
		// Node is a disk here. One that has failed to answer is not asked for further fragments.
		if err := silent[h.Node]; err != nil {
			return erasure.Piece{}, err
		}
		fragment := uint32(h.Fragment)
		p, err := r.cluster.ReadAside(ctx, h.Node,
			&messages.ReadExtent{Extent: e, From: from, To: to, Fragment: &fragment})
		if err == nil {
			found++
		} else if model.CodeOf(err) != model.CodeNotFound {
			silent[h.Node] = err
		}
		return erasure.Piece{Data: p.GetBody(), Damaged: p.GetDamagedBlocks(), Checksums: p.GetBlockChecksums()}, err
	})
	if err == nil {
		return read.Append(nil, 0, e.BodyBytes), nil
	}
	// The content is given up only if too few fragments would be left even if each disk that could not be asked had
	// one. A decommissioned member counts, because it may return.
	awaited := slices.Concat(slices.Sorted(maps.Keys(silent)), r.unreachableDisks)
	for _, disk := range r.decommissionedDisks {
		if row.MemberOn(disk) != nil {
			awaited = append(awaited, disk)
		}
	}
	if found+len(awaited) < row.Scheme().Data() {
		return nil, errNowhere
	}
	return nil, mayBeOn(awaited)
}
