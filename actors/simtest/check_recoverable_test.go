package simtest

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// Invariant 27: if intact disks hold enough of a file that the catalog names, the documented procedure makes it
// readable. The checker looks only at the files on the disks, so it does not depend on the members of any volume.

// storedCopies has the copies of each volume on some disks.
type storedCopies map[model.VolumeID][]volume.State

// copiesOn reads the volumes of disks. It works on copies of them, and changes nothing.
func (p *probe) copiesOn(disks []*vfs.MemFS) storedCopies {
	found := storedCopies{}
	for _, fs := range disks {
		store, states, err := volume.Open(fs.Copy(), volume.Options{})
		require.NoError(p.t, err)
		require.NoError(p.t, store.Close())
		for _, state := range states {
			found[state.ID] = append(found[state.ID], state)
		}
	}
	return found
}

// hold reports whether the copies have enough fragments of each extent of a file.
func (c storedCopies) hold(file *messages.FileRow) bool {
	for _, e := range file.Extents {
		fragments, needed := map[int]bool{}, 1
		for _, state := range c[model.VolumeID(e.Volume)] {
			if !state.Broken && state.End >= e.Offset+e.RecordBytes {
				fragments[state.Fragment.Index], needed = true, state.Fragment.Scheme.Data()
			}
		}
		if len(fragments) < needed {
			return false
		}
	}
	return true
}

// missing returns the paths of the files that the copies do not hold, in order.
func (c storedCopies) missing(files map[string]*messages.FileRow) (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !c.hold(files[name]) {
			paths = append(paths, name)
		}
	}
	return paths
}

// namedFiles returns the clients' files in the master's catalog, by path.
func (p *probe) namedFiles() map[string]*messages.FileRow {
	listed, _, next := p.story.masterCatalog().List(clientTenant, "", "", "", 1000)
	require.Empty(p.t, next)
	files := map[string]*messages.FileRow{}
	for _, f := range listed {
		require.Zero(p.t, f.Row.Manifest)
		files[f.Path] = f.Row
	}
	return files
}

// checkRecovered compares the cluster with what the disks held. beyondRescue are the files that they did not hold. All
// others must have their content on members of their volumes, and the cluster must report exactly those.
func (p *probe) checkRecovered(beyondRescue []string) {
	s, files := p.story, p.namedFiles()
	reported := p.unreadablePaths()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		switch hopeless := slices.Contains(beyondRescue, name); {
		case hopeless && !slices.Contains(reported, name):
			s.violate("%s is on no disk, but the cluster does not report it", name)
		case hopeless:
		case slices.Contains(reported, name) || !p.readsBack(files[name]):
			row, _ := s.masterCatalog().Volume(files[name].Extents[0].Volume)
			s.violate("intact disks hold %s, but it cannot be read (volume %v)", name, row)
		}
	}
}

// readsBack reports whether the members of a file's volumes have its content.
func (p *probe) readsBack(file *messages.FileRow) bool {
	var content []byte
	for _, e := range file.Extents {
		row, _ := p.story.masterCatalog().Volume(e.Volume)
		body, err := p.story.readExtent(row, e)
		if err != nil {
			return false
		}
		content = append(content, body...)
	}
	return crcOf(content) == file.Crc32C
}

// unknownRecords is a copy that is longer than the catalog knows, or whose volume it does not know at all.
type unknownRecords struct {
	disk  *disk
	state volume.State
}

// unknownRecordsOn returns such copies on a successor that has not joined yet.
func (p *probe) unknownRecordsOn(h *host) (all []unknownRecords) {
	for _, d := range h.allDisks() {
		copies := p.copiesOn([]*vfs.MemFS{d.FS()})
		for _, id := range slices.Sorted(maps.Keys(copies)) {
			row, _ := p.story.masterCatalog().Volume(uint64(id))
			known := max(row.GetSealedEnd(), row.GetCommittedEnd(), volume.DataStart)
			if state := copies[id][0]; row.GetState() != messages.VolumeState_OPEN && state.End > known {
				all = append(all, unknownRecords{d, state})
			}
		}
	}
	return all
}

// checkNotDeleted checks that those copies still exist at their full length, in use or in quarantine. The old master
// may have moved live records there, and deleted their originals.
func (p *probe) checkNotDeleted(all []unknownRecords) {
	for _, u := range all {
		fs := u.disk.FS()
		kept := slices.ContainsFunc(fs.Names(), func(name string) bool {
			info, err := fs.Stat(name)
			return err == nil && path.Base(name) == fmt.Sprint(u.state.ID, ".vol") && uint64(info.Size) >= u.state.End
		})
		if !kept {
			p.story.violate("%s has deleted records of volume %d that the catalog never knew", u.disk.id(), u.state.ID)
		}
		p.story.count("unknown records kept")
	}
}
