package simtest

import (
	"errors"
	"fmt"
	"time"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// checkContent returns the value (the name of a put) whose checksum and size a row has. It also reads the row's bytes
// from the volumes, as a reader would at this moment. A version is the log index of its write, so any catalog that has
// applied that index knows the row's volumes.
func (s *story) checkContent(in input, m *messages.StatReply) string {
	value, known := s.values.find(m.Row.Crc32C, m.Row.SizeBytes)
	if !known {
		s.violate("%s has content that nobody wrote (crc %08x, %d bytes)", pathOf(in.group, in.path), m.Row.Crc32C,
			m.Row.SizeBytes)
		return "?"
	}
	if c := s.catalogAt(m.Row.Version); c != nil {
		s.checkBytes(c, pathOf(in.group, in.path), m.Row)
	}
	return value
}

// checkAcknowledged checks invariant 1: an acknowledged write is durable on all running members (tier 1, coded) or on
// the primary (tier 2). Checking when the receipt arrives is valid, because a copy keeps its durable bytes. A process
// that restarted since the write was sent may know an older watermark, so the length that it found on disk is used
// instead.
func (s *story) checkAcknowledged(m *messages.PutReply, sent time.Duration) {
	tier := model.Tier(m.Row.GetTier())
	// Tier 3 promises no sync. A file in several volumes is skipped, because the loop compares all extents with the
	// members of one volume.
	if tier == model.TierRebuildable || len(m.Volumes) != 1 {
		return
	}
	for _, e := range m.Row.Extents {
		for i, member := range m.Volumes[0].Members {
			d := s.diskOf(member.Disk)
			// Member 0 is the primary, the only one for which tier 2 waits. A tampered disk has lost durable bytes
			// through a fault, which is no error of the write.
			if !d.serves() || d.tampered || (i > 0 && !syncsAllMembers(m.Volumes[0])) {
				continue
			}
			state, here := d.copyOf(e.Volume)
			durable := state.Watermark
			if max(d.host.since, d.openedAt) >= sent {
				durable = state.End
				if s.corruptedOn[e.Volume] == member.Disk { // its scan may have ended at the flipped byte
					durable = d.durableEnd(e.Volume)
				}
			}
			// A copy that is missing or known to be damaged claims nothing, and is left to repair.
			if here && state.Damage == "" && durable < e.Offset+e.RecordBytes {
				s.violate("tier %d was acknowledged and %s is durable up to %d, before %v", tier, member.Disk,
					durable, e)
			}
		}
	}
}

// catalogAt returns the newest catalog of a running host, if it has applied index. It returns nil if there is none, or
// if a newer catalog was seen earlier: an outdated catalog may name copies that have moved.
func (s *story) catalogAt(index uint64) (newest *rules.Catalog) {
	for _, h := range s.currentHosts() {
		if h.node.Up() && h.catalog != nil && h.data != nil && h.catalog.Applied() >= index {
			if newest == nil || placeOf(newest).before(placeOf(h.catalog)) {
				newest = h.catalog
			}
		}
	}
	if newest != nil && placeOf(newest).before(s.watch.copies.newest) {
		return nil
	}
	return newest
}

// placeOf returns a catalog's position in the log. It includes the generation, because a manual takeover may continue
// from a lower index.
func placeOf(c *rules.Catalog) at { return at{c.Cluster().GetGeneration(), c.Applied()} }

func (a at) before(b at) bool {
	return a.generation < b.generation || (a.generation == b.generation && a.index < b.index)
}

// checkBytes reads a row's extents and compares them (invariants 1 and 6).
func (s *story) checkBytes(c *rules.Catalog, path string, row *messages.FileRow) {
	if c == nil {
		return // no current catalog is available
	}
	// The row comes from a reply, and may be older than the catalog. If its version has been overwritten since, its
	// content may rightly be gone.
	extents := row.Extents
	current := c.Version(clientTenant, path, row.VersionID())
	overwritten := current.GetVersion() != row.Version
	switch {
	// A file with a manifest has its extents in separate rows of the catalog, instead of in its own row.
	case row.Manifest != 0 && overwritten:
		return // its manifest may be gone
	case row.Manifest != 0:
		extents = c.Manifest(row.Manifest, 0, int(row.ManifestExtents))
	case !overwritten:
		extents = current.Extents // compaction moves them
	}
	var content []byte
	for _, e := range extents {
		volume, ok := c.Volume(e.Volume)
		if !ok && overwritten {
			return // its volume has been dropped since
		}
		if !ok {
			s.violate("%s names volume %d, which is not in the catalog", path, e.Volume)
			return
		}
		body, err := s.readExtent(volume, e)
		if err == nil {
			content = append(content, body...)
			continue
		}
		// ErrCrashed is an injected crash of the node whose disk the checker has read. It says nothing about the bytes.
		if errors.Is(err, vfs.ErrCrashed) || s.mayBeUnreadable(volume) {
			return
		}
		s.violate("%s at version %d cannot be read: %v (volume %v)", path, row.Version, err, volume)
		return
	}
	if _, known := s.values.find(crcOf(content), uint64(len(content))); !known || crcOf(content) != row.Crc32C {
		value, _ := s.values.find(row.Crc32C, row.SizeBytes)
		s.violate("%s at version %d has wrong bytes (%s expected)", path, row.Version, value)
	}
}

// readExtent reads from every member that can be reached and covers the extent:
// each must answer the right bytes (invariant 6).
func (s *story) readExtent(volume *messages.VolumeRow, e *messages.Extent) ([]byte, error) {
	if volume.Scheme().Coded() {
		return s.readCoded(volume, e)
	}
	var body []byte
	err := fmt.Errorf("no member holds it")
	for _, m := range volume.Members {
		d := s.diskOf(m.Disk)
		if d.gone() {
			continue
		}
		got, readErr := d.readBody(e)
		if readErr == nil {
			body = got
			err = nil
			continue
		}
		if body == nil {
			err = fmt.Errorf("%s: %w", m.Disk, readErr)
		}
		s.checkFailedRead(d, e, readErr)
	}
	return body, err
}

// readBody reads a replicated record. It leaves a faulty disk alone, which the node must notice without help.
func (d *disk) readBody(e *messages.Extent) ([]byte, error) {
	if d.volumes() == nil || d.faulty {
		return nil, errUnavailable
	}
	return d.volumes().ReadBody(model.VolumeID(e.Volume), e.Offset, e.RecordBytes, e.HeaderCrc32C, 0, e.BodyBytes, nil)
}

// checkFailedRead reports a violation if a member cannot read an extent that it claims to hold, unless an injected
// fault explains the error. A flipped byte is an excuse only until the final scrub, and a tampered disk only while
// clients are still working.
func (s *story) checkFailedRead(d *disk, e *messages.Extent, err error) {
	switch {
	case errors.Is(err, vfs.ErrCrashed): // this read triggered a pending CrashAfter
	case s.corruptedOn[e.Volume] == d.id() && !s.scrubbed && model.CodeOf(err) == model.CodeCorrupt:
	// injected corruption, correctly detected
	case d.tampered && s.working > 0: // the node may not have noticed yet
	case s.covers(d, e):
		s.violate("%s covers extent %v and cannot read it: %v", d.id(), e, err)
	}
}

// syncsAllMembers reports whether every member of an open volume must have all that was acknowledged.
func syncsAllMembers(v *messages.VolumeRow) bool {
	return model.Tier(v.Tier) == model.TierCritical || v.Scheme().Coded()
}

// covers reports whether a copy claims to hold the extent durably. A volume continues in a new generation when it is
// reopened, and a copy of another generation is not held to this extent.
func (s *story) covers(d *disk, e *messages.Extent) bool {
	if !d.serves() {
		return false
	}
	state, here := d.copyOf(e.Volume)
	return here && state.Generation == e.Generation && state.Damage == "" && state.Watermark >= e.Offset+e.RecordBytes
}

// mayBeUnreadable reports whether content of a volume may be unreadable now: a member is down temporarily, or the
// faults may have destroyed the only durable copy that its tier promises.
func (s *story) mayBeUnreadable(v *messages.VolumeRow) bool {
	tier := model.Tier(v.Tier)
	if tier == model.TierRebuildable && (s.powerCut || s.lostDisks > 0) {
		s.count("tier 3 content lost")
		return true
	}
	if s.unprotected[v.Id] {
		s.count("content lost with its only promised copy")
		return true
	}
	for i, m := range v.Members {
		h := s.hostOf(m.Disk)
		d := s.diskOf(m.Disk)
		switch {
		case h == nil:
		// This case and the next are losses that invariant 1 allows: the volume had one copy, or tier 2 had waited only
		// for its primary (member 0). In the last two cases, the member's node or disk is down for a while.
		case h.gone && len(v.Members) == 1:
			s.count("content of the first node's only copy lost with its disk")
			return true
		case h.gone && tier == model.TierImportant && i == 0 && !v.Scheme().Coded():
			s.count("tier 2 content lost with its primary's disk")
			return true
		case !h.gone && !h.node.Up() && !s.faultsEnded:
			return true
		case !d.gone() && d.path != "" && !d.serves(): // checkCopies waits until no such member is left
			return true
		}
	}
	return false
}

// checkState checks every byte that the catalog names.
func (s *story) checkState() {
	// After a restart of its actor, a catalog is behind until it has reloaded its snapshot and replayed the log.
	if !s.world.RunUntil(func() bool { return s.catalogAt(0) != nil }, time.Minute) {
		s.violate("nobody holds the catalog: %s", s.state())
		return
	}
	c := s.catalogAt(0)
	for i := range s.params.KeptFiles {
		if row, ok := c.Stat(clientTenant, keptPath(i)); ok {
			s.checkBytes(c, keptPath(i), row)
			s.count("kept file checked")
		}
	}
	for g := range groups {
		if row, ok := c.Stat(clientTenant, stripedPath(g)); ok {
			s.checkBytes(c, stripedPath(g), row)
		}
		for p := range groups[g].paths {
			if row, ok := c.Stat(clientTenant, pathOf(g, p)); ok {
				s.checkBytes(c, pathOf(g, p), row)
			}
		}
	}
}
