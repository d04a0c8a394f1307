package simtest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
	"tiercel/store/erasure"
	"tiercel/store/volume"
)

// This file checks the cases of invariants 6, 7, 11 and 14 that differ for coded volumes.

// readFragment returns a disk's whole fragment of a record.
func (d *disk) readFragment(f model.Fragment, e *messages.Extent) (erasure.Piece, error) {
	if d.gone() || d.faulty || d.volumes() == nil {
		return erasure.Piece{}, errUnavailable
	}
	at := volume.Placed{Offset: e.Offset, RecordBytes: e.RecordBytes, HeaderCRC: e.HeaderCrc32C}
	piece, err := d.volumes().ReadFragment(model.VolumeID(e.Volume), at, f.Index, 0,
		f.Scheme.MemberBytes(e.BodyBytes), nil)

	if len(piece.Damaged) > 0 {
		err = model.Errorf(model.CodeCorrupt, "read", "blocks %v are damaged", piece.Damaged)
	}
	return piece, err
}

// readCoded reads a record from all members. Each that covers it must have exactly its fragment of the body, so any k
// of them can restore it.
func (s *story) readCoded(row *messages.VolumeRow, e *messages.Extent) ([]byte, error) {
	scheme := row.Scheme()
	var holders []erasure.Holder
	var failures error
	pieces := make(map[string]erasure.Piece)
	for _, m := range row.Members {
		piece, err := s.diskOf(m.Disk).readFragment(model.Fragment{Scheme: scheme, Index: int(m.Fragment)}, e)
		if err == nil {
			holders = append(holders, erasure.Holder{Node: m.Disk, Fragment: int(m.Fragment)})
			pieces[m.Disk] = piece
			continue
		}
		failures = errors.Join(failures, fmt.Errorf("%s: %w", m.Disk, err))
		// The file of an earlier membership may claim to cover the extent, and yet rightly refuse this fragment.
		if d := s.diskOf(m.Disk); !d.gone() && !d.hasOlderCopy(row.Id, m) {
			s.checkFailedRead(d, e, err)
		}
	}
	read := erasure.NewRead(scheme, e.BodyBytes, holders, 0, e.BodyBytes)
	err := read.Run(func(h erasure.Holder, _, _ uint64) (erasure.Piece, error) { return pieces[h.Node], nil })
	if err != nil {
		return nil, errors.Join(err, failures)
	}
	// The read needs only k fragments. Encode the body again to check the others, too.
	body := read.Append(nil, 0, e.BodyBytes)
	fragments := make([][]byte, scheme.Fragments())
	for i := range fragments {
		fragments[i] = make([]byte, scheme.MemberBytes(e.BodyBytes))
	}
	_, err = erasure.Encode(scheme, body, fragments)
	for _, h := range holders {
		if !bytes.Equal(pieces[h.Node].Data, fragments[h.Fragment]) {
			s.violate("%s has a wrong fragment %d of %v", h.Node, h.Fragment, e)
		}
	}
	s.count("coded record read")
	if scheme.MemberBytes(e.BodyBytes) > erasure.BlockBytes {
		s.count("several stripes read")
	}
	return body, err
}

// hasOlderCopy reports whether a new member still has the file of an earlier membership, which may be another fragment.
func (d *disk) hasOlderCopy(id uint64, m *messages.VolumeMember) bool {
	state, _ := d.copyOf(id)
	return !m.Verified && state.ReplicaGen < m.ReplicaGen
}

// checkFragmentsKept checks that a verified member is removed only if another one has its fragment, or if an operator
// has removed its disk. before is the row at the last check, or nil.
func (s *story) checkFragmentsKept(c *rules.Catalog, before, row *messages.VolumeRow) {
	// An empty volume needs no fragments. A different end means that this is the first check since the seal, or that
	// the volume was resized, after which the earlier verifications no longer hold.
	if row.LiveBytes == 0 || before.GetSealedEnd() != row.SealedEnd {
		return
	}
	for _, old := range before.GetMembers() {
		d := s.diskOf(old.Disk)
		// A member whose fragment a fault has destroyed or damaged may be removed.
		if !old.Verified || d.gone() || d.tampered || s.corruptedOn[row.Id] == old.Disk {
			continue
		}
		// LEFT is the state of a worker or disk that an operator has removed.
		if w, _ := c.Worker(messages.NodeOf(old.Disk)); w.ReadState(old.Disk) == messages.WorkerState_LEFT {
			continue
		}
		if !slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool {
			// An equal replica generation means that the old member itself is still there, even if it is no longer
			// verified. A member that is marked as damaged has not been removed either.
			return m.Fragment == old.Fragment && (m.Verified || m.Damaged || m.ReplicaGen == old.ReplicaGen)
		}) {
			s.violate("the last member with fragment %d of volume %d was given up: %v", old.Fragment, row.Id, row)
		}
	}
}

// compareFragments checks that all members of a whole volume have the same records, each with its own fragment.
func (s *story) compareFragments(row *messages.VolumeRow) {
	for _, m := range row.Members {
		// An empty extent at the sealed end is covered only by a copy that reaches that end.
		if !s.covers(s.diskOf(m.Disk),
			&messages.Extent{Volume: row.Id, Generation: row.Generation, Offset: row.SealedEnd}) {
			s.violate("%s is a whole member of volume %d and does not reach its end", m.Disk, row.Id)
		}
	}
	first := s.diskOf(row.Members[0].Disk).volumes()
	for offset := uint64(volume.DataStart); offset < row.SealedEnd; {
		raw, _, readErr := first.RawHeader(model.VolumeID(row.Id), offset, offset)
		// Only the record's sizes and checksum are needed. They are equal on all members, so fragment 0 will do.
		_, at, err := volume.HeaderFor(model.Fragment{Scheme: row.Scheme()}, raw, offset)
		if err == nil {
			_, err = s.readCoded(row, &messages.Extent{
				Volume: row.Id, Generation: row.Generation, Offset: offset, RecordBytes: at.RecordBytes,
				BodyBytes: at.BodyBytes, HeaderCrc32C: at.HeaderCRC,
			})
		}
		if err != nil {
			s.violate("the record at %d of volume %d cannot be read: %v", offset, row.Id, errors.Join(readErr, err))
			return
		}
		offset += at.RecordBytes
	}
}

// recordAddress identifies a record.
type recordAddress struct{ volume, offset uint64 }

// allExtents returns every extent that a file row or a manifest row has. It reads no reference row.
func allExtents(c *rules.Catalog) (all []*messages.NamedExtent) {
	volumes := map[uint64]bool{}
	for _, row := range c.Volumes() {
		volumes[row.Id] = true
	}
	for after := ""; ; {
		found, next := c.ExtentsInVolumes(volumes, after, 1<<16)
		all = append(all, found...)
		after = next
		if next == "" {
			return all
		}
	}
}

// demand is what the references of a record ask of it.
type demand struct {
	schemes []model.Scheme // distinct; replicas in place of a scheme that the record's tier does not allow
	large   bool           // enough to be coded
	// No scheme is demanded of a record that an upload in progress holds, or a path in the reserved directory.
	exempt bool
}

func (d *demand) add(c *rules.Catalog, named *messages.NamedExtent) {
	page := c.Query(messages.NewQuery(named.Tenant, &messages.EncodingQuery{}))
	scheme := model.Scheme(encoding.For(page.Encoding.GetRules(), named.Path).GetErasure())
	row, _ := c.Volume(named.Extent.Volume)
	// The least number of parity fragments, indexed by tier. Tier 3 is never coded, so its entry is more than any
	// scheme has.
	if scheme.Parity() < [...]int{1: 2, 2: 1, 3: model.MaxFragments}[row.Tier] {
		scheme = model.Replicated
	}
	if !slices.Contains(d.schemes, scheme) {
		d.schemes = append(d.schemes, scheme)
	}
	// A record below erasureMinBytes must be coded nevertheless if it is a piece of a file above that size.
	size := c.Version(named.Tenant, named.Path, named.Version).GetSizeBytes()
	piece := named.Extent.BodyBytes > 0 && size >= erasureMinBytes && size > named.Extent.ContentBytes()
	d.large = d.large || named.Extent.BodyBytes >= erasureMinBytes || (piece && scheme.Coded())
	d.exempt = d.exempt || named.Upload != 0 || model.InRecordsDir(named.Path)
}

// wantedScheme returns the scheme that a record in a volume must get.
func (s *story) wantedScheme(c *rules.Catalog, row *messages.VolumeRow, d *demand) model.Scheme {
	copies := tier.Wanted(c.Cluster().Tiers, model.Tier(row.Tier), int(c.Cluster().ReplicationFactor))
	scheme := encoding.Safest(d.schemes, copies)
	switch {
	// In release 0.1, rules that differ result in replicas. A finalized upgrade does not convert those again.
	case len(d.schemes) > 1 && (c.Cluster().ClusterVersion < model.Version02 || (s.ranOlder && !row.Scheme().Coded())):
		return model.Replicated
	// A small record may keep its rule's scheme if it already has it.
	case !d.large && row.Scheme() != scheme:
		return model.Replicated
	}
	return scheme
}

// unconverted describes a record that does not have the scheme of its rule although there are enough hosts, or returns
// "". A record whose references have different rules must have the safest of their schemes.
func (s *story) unconverted(c *rules.Catalog) string {
	switch {
	case !s.params.Erasure:
		return ""
	case c == nil:
		return "no node has a catalog"
	}
	extents := allExtents(c)
	demands := map[recordAddress]*demand{}
	for _, named := range extents {
		at := recordAddress{named.Extent.Volume, named.Extent.Offset}
		if demands[at] == nil {
			demands[at] = &demand{}
		}
		demands[at].add(c, named)
	}
	for _, named := range extents {
		row, _ := c.Volume(named.Extent.Volume)
		d := demands[recordAddress{row.Id, named.Extent.Offset}]
		wanted := s.wantedScheme(c, row, d)
		// Compaction converts nothing until a rule with a scheme has reached the catalog. The simulated clients ask for
		// a scheme even if the request that sets its rule was lost (see useScheme).
		if !c.Cluster().GetErasureUsed() && !wanted.Coded() {
			continue // every request for a rule was lost, so no real edge would have asked for a scheme
		}
		if row.Scheme() != wanted && wanted.Fragments() <= s.machines() && !d.exempt &&
			!s.mayBeUnreadable(row) && len(row.Lost) == 0 {
			return fmt.Sprintf("%s is not converted to %q: %v of %v", named.Path, wanted, named.Extent, row)
		}
	}
	return ""
}

// checkConverted waits until all records have the schemes of their rules.
func (s *story) checkConverted() {
	for end := s.world.Elapsed() + 3*time.Minute; ; s.world.Run(500 * time.Millisecond) {
		problem := s.unconverted(s.catalogAt(0))
		if problem == "" {
			return
		}
		if s.world.Elapsed() > end {
			s.violate("%s", problem)
			return
		}
	}
}
