package simtest

import (
	"maps"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// Invariant 27: if intact disks hold enough of a file that a catalog names, the documented procedure makes it readable.
// The checker looks only at the records on the disks, so it does not depend on the members of any volume.

// storedRecord is a client's record on some disks. Each file of these seeds has one record.
type storedRecord struct {
	value     string
	copyOf    uint64       // the RecordID of the record that compaction has copied, or 0
	indirect  bool         // it was copied from another copy of that record
	fragments map[int]bool // that the disks have
	needed    int          // the number of fragments that a read needs
}

func (r *storedRecord) readable() bool { return r != nil && len(r.fragments) >= r.needed }

// storedRecords has the records on some disks, by their RecordID.
type storedRecords map[uint64]*storedRecord

// recordsOn reads the volumes of disks. It works on copies of them, and changes nothing.
func (p *probe) recordsOn(disks []*disk) storedRecords {
	found := storedRecords{}
	for _, d := range disks {
		p.addRecords(found, d.FS().Copy())
	}
	return found
}

func (p *probe) addRecords(found storedRecords, fs *vfs.MemFS) {
	store, states, err := volume.Open(fs, volume.Options{})
	require.NoError(p.t, err)
	defer store.Close()
	for _, state := range states {
		if state.Broken {
			continue
		}
		require.NoError(p.t, store.Walk(state.ID, 0, func(rec volume.Record, at volume.Placed) error {
			if rec.Tenant != clientTenant || at.Offset+at.RecordBytes > state.End {
				return nil
			}
			id := (&messages.Extent{Volume: uint64(state.ID), Offset: at.Offset, HeaderCrc32C: at.HeaderCRC}).RecordID()
			if found[id] == nil {
				found[id] = &storedRecord{fragments: map[int]bool{}, needed: state.Fragment.Scheme.Data()}
			}
			r := found[id]
			r.fragments[state.Fragment.Index] = true
			if original := messages.OriginalOf(rec.Session, rec.Sequence, rec.Parts); original != nil {
				r.copyOf, r.indirect = original.RecordID(), original.Indirect
			}
			if rec.Coded == nil {
				rec.Body, err = store.ReadBody(state.ID, at.Offset, at.RecordBytes, at.HeaderCRC, 0, at.BodyBytes, nil)
			}
			r.value, _ = p.story.values.find(rec.ContentCRC(), at.BodyBytes)
			return err
		}))
	}
}

// hold reports whether the record that a file names can be read.
func (all storedRecords) hold(file *messages.FileRow) bool {
	return all[file.Extents[0].RecordID()].readable()
}

// holdCopy reports whether a record can be read that compaction has copied from the one that a file names.
func (all storedRecords) holdCopy(file *messages.FileRow) bool {
	for _, r := range all {
		if r.copyOf == file.Extents[0].RecordID() && r.readable() {
			return true
		}
	}
	return false
}

// holdUnrelated reports whether a record has a file's value, but names neither its record nor a copy of that. It comes
// from a repeated write, or from a copy of a copy, and the catalog cannot know that it belongs to the file.
func (all storedRecords) holdUnrelated(file *messages.FileRow, value string) bool {
	own := file.Extents[0].RecordID()
	for id, r := range all {
		if r.value == value && id != own && (r.copyOf != own || r.indirect) {
			return true
		}
	}
	return false
}

// files has the clients' files of a catalog, by path.
type files map[string]*messages.FileRow

func (f files) paths() []string { return slices.Sorted(maps.Keys(f)) }

// filesOf returns the files in the catalog of a running host.
func (p *probe) filesOf(h *host) files {
	listed, _, next := h.catalog.List(clientTenant, "", "", "", 1000)
	require.Empty(p.t, next)
	all := files{}
	for _, f := range listed {
		require.Len(p.t, f.Row.Extents, 1)
		all[f.Path] = f.Row
	}
	return all
}

func (p *probe) valueOf(file *messages.FileRow) string {
	value, _ := p.story.values.find(file.GetCrc32C(), file.GetSizeBytes())
	return value
}

// survivors is what the checker knows about a disaster.
type survivors struct {
	named   files         // by the newest catalog before it
	records storedRecords // on the disks that it has spared
	deleted files         // by the operator, after it
}

// compareWithDisks returns the differences between the cluster and what the disks held, or none.
func (p *probe) compareWithDisks(was survivors) (problems []string) {
	now, reported := p.filesOf(p.story.master()), p.unreadablePaths()
	readable := map[string]bool{} // values
	for _, path := range now.paths() {
		file, isReported := now[path], slices.Contains(reported, path)
		switch {
		case !isReported && p.readsBack(file):
			readable[p.valueOf(file)] = true
		case was.records.hold(file) || was.records.holdCopy(file):
			problems = append(problems, "intact disks hold "+path+", but it cannot be read: "+p.describeVolumeOf(file))
		case !isReported:
			problems = append(problems, path+" is unreadable, but is not reported: "+p.describeVolumeOf(file))
		}
	}
	// The new catalog may be older. Then a file is under /lost+found, or at the path that it had before.
	for _, path := range was.named.paths() {
		file := was.named[path]
		value := p.valueOf(file)
		if was.records.hold(file) && !readable[value] && p.valueOf(was.deleted[path]) != value {
			problems = append(problems, "intact disks hold the newer "+path+", but it cannot be read anywhere: "+
				p.describeVolumeOf(file))
		}
	}
	for _, path := range was.deleted.paths() {
		file := was.deleted[path]
		if value := p.valueOf(file); readable[value] && !was.records.holdUnrelated(file, value) {
			problems = append(problems, "the deleted file "+path+" has returned")
		}
	}
	return problems
}

func (p *probe) describeVolumeOf(file *messages.FileRow) string {
	row, _ := p.story.masterCatalog().Volume(file.Extents[0].Volume)
	return file.Extents[0].String() + " in " + row.String()
}

// readsBack reports whether the members of a file's volume have its content.
func (p *probe) readsBack(file *messages.FileRow) bool {
	row, _ := p.story.masterCatalog().Volume(file.Extents[0].Volume)
	content, err := p.story.readExtent(row, file.Extents[0])
	return err == nil && crcOf(content) == file.Crc32C
}

// unreadablePaths returns the files that the cluster reports as stranded, damaged or lost, in order.
func (p *probe) unreadablePaths() (paths []string) {
	for _, entry := range p.affected() {
		paths = append(paths, strings.Fields(entry)[0])
	}
	slices.Sort(paths)
	return paths
}
