package recovery

import (
	"archive/tar"
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"iter"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/archive"
	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// GivenUp describes a log that was given up, because its node must not follow it any more.
type GivenUp struct {
	Reason  string
	Removed bool   // the master has removed the node from the log, which is routine
	Aside   string // where the log and its snapshots are now, below the data directory; "" if there were none
}

// Notice returns what happened, for operators. Normally they have nothing to do.
func (g *GivenUp) Notice() string {
	s := fmt.Sprintf(
		"its log had lost entries or votes (%s), so it follows the log under a new Raft id; its volumes stay in use",
		g.Reason)
	if g.Aside != "" {
		s += ". The old log is in " + g.Aside + " of its data directory, and may be deleted"
	}
	return s
}

// GiveUpLog makes a worker of a node whose log is given up (datadir.NodeFile.GaveUpLog). It first keeps the files that
// only this log knows (see Redo). Then it sets the log aside and gives the node a new Raft id. The volumes stay in use.
// It deletes nothing. If it is interrupted, the next start continues.
func GiveUpLog(dir *datadir.Dir, open OpenPath, random io.Reader) (*GivenUp, error) {
	id := dir.Identity()
	out := &GivenUp{Reason: id.GaveUpLog, Removed: id.GaveUpLog == datadir.RemovedFromLog}
	// ReplacedFrom is the index from which the cluster's log differs from this one. Without it there is nothing to
	// keep.
	if id.ReplacedFrom != 0 {
		if err := keepReplaced(dir, open); err != nil {
			return nil, err
		}
	}
	reason := fmt.Sprintf(
		"The log of %s was given up: %s.\nThis directory holds the log and the snapshots as they were. "+
			"The node keeps its volumes and continues with\na new Raft id. Nothing here is used or deleted.",
		id.NodeID, id.GaveUpLog)
	name := fmt.Sprintf("given-up-%016x", id.RaftID)
	var err error
	if out.Removed { // only the last such log is kept, because a node may lose its vote any number of times
		name = "removed-from-log"
		if err = dir.DeleteAside(name); err != nil {
			return nil, err
		}
	}
	if out.Aside, err = dir.SetLogAside(name, reason); err != nil {
		return nil, err
	}
	// With the generation 0, the node keeps the one that it has.
	return out, becomeWorker(dir, 0, random)
}

// keepReplaced keeps the files that were committed from ReplacedFrom on. It writes their list last: if the list exists,
// all files are kept, and neither the log nor the volumes of that time are needed any more.
func keepReplaced(data *datadir.Dir, open OpenPath) error {
	fs := data.FS
	id := data.Identity()
	dir := fmt.Sprintf("%s%016x-%d", keptPrefix, id.RaftID, id.ReplacedFrom)
	disks, err := OpenDisks(data, open)
	if err != nil {
		return err
	}
	defer disks.Close()
	part, err := readLostPart(fs, dir)
	if model.CodeOf(err) == model.CodeNotFound {
		k := &fileSaver{fs: fs, disks: disks.Open, from: id.ReplacedFrom, dir: dir}
		if part, err = k.keep(); err == nil {
			err = writeLostPart(fs, dir, part)
		}
	}
	if err != nil {
		return err
	}
	// The first disk is the data directory, and the only one whose failure is an error.
	for _, d := range disks.Open[1:] {
		_ = setAsideVolumes(d.Volumes, part.Volumes) // the node must start without a disk that rejects writes
	}
	return setAsideVolumes(disks.Open[0].Volumes, part.Volumes)
}

// setAsideVolumes quarantines the copies of volumes that were created in the replaced part of the log. The cluster may
// have reused their ids since.
func setAsideVolumes(volumes *volume.Store, made []uint64) error {
	for _, state := range volumes.States() {
		if !slices.Contains(made, uint64(state.ID)) {
			continue
		}
		// A damaged copy is quarantined even if it cannot be fenced.
		if _, err := volumes.Fence(state.ID); err != nil && state.Damage == "" {
			return err
		}
		if err := volumes.SetAside(state.ID, state.ReplicaGen,
			"it was made in a part of the log that the cluster does not follow any more"); err != nil {
			return err
		}
	}
	return nil
}

// fileSaver copies files out of the volumes, and lists all files of that time.
type fileSaver struct {
	fs     vfs.FS
	cat    *catalog.Catalog
	disks  []*Disk
	from   uint64
	dir    string
	unsure bool // the entries read now may not have been committed
	// written maps a volume to the offset from which it was written in those entries, by compaction or because the
	// volume is new. A log without them looks for the content in volumes that were dropped since.
	written map[uint64]uint64
	part    *messages.LostPart
}

// keep writes the files of each tenant to a tar. It does so first for the last entry that is known to be committed,
// then for the end of the log.
func (k *fileSaver) keep() (*messages.LostPart, error) {
	err := withNewestSnapshot("keep forgotten files", k.fs, k.keepFrom)
	return k.part, err
}

func (k *fileSaver) keepFrom(b *base) error {
	log, err := eachEntry(k.fs, true, 1, 0, nil) // reads no entry
	if err == nil {
		err = b.applyLog(k.fs, log.State.Commit, nil)
	}
	if err != nil {
		return err
	}
	k.cat = b.cat
	k.part = &messages.LostPart{From: k.from, Committed: b.cat.Applied(), Cluster: proto.CloneOf(b.cat.Cluster())}
	k.part.Tenants, _ = b.cat.Tenants("", math.MaxInt32, false)
	for _, v := range b.cat.Volumes() {
		if v.CreatedAt >= k.from {
			k.part.Volumes = append(k.part.Volumes, v.Id)
		}
	}
	// A few entries before from may be lost, too (archive.Margin).
	if err := k.tenants(k.from - min(k.from, archive.Margin)); err != nil {
		return err
	}
	// The replay finds paths by binary search. The second pass adds none, so they are those of the committed state.
	slices.Sort(k.part.Paths)
	k.unsure = true
	if err := b.applyLog(k.fs, math.MaxUint64, k.noteRemoval); err != nil {
		return err
	}
	for _, v := range b.cat.Volumes() {
		if v.CreatedAt > k.part.Committed {
			k.part.Volumes = append(k.part.Volumes, v.Id)
		}
	}
	// If the lost entries may have revoked a credential or a grant, the replay suspends all credentials.
	at := b.cat.AccessTotals().RestrictedAt
	k.part.AccessRestricted = at != 0 && at+archive.Margin >= k.from
	return k.tenants(k.part.Committed + 1)
}

// noteRemoval records a delete or rename that may not have been committed, before it is applied.
func (k *fileSaver) noteRemoval(e *messages.LogEntry) {
	cmd, _ := e.Command()
	gone := &messages.LostFile{Tenant: cmd.GetDeleteFile().GetTenant(), Path: cmd.GetDeleteFile().GetPath()}
	if move := cmd.GetMoveFile(); move != nil {
		gone.Tenant = move.Tenant
		gone.Path = move.From
	}
	var there bool
	// For any other command the path is empty, and no file is found. The system tenant has only the cluster's own
	// files.
	if gone.Row, there = k.cat.Stat(gone.Tenant, gone.Path); there && gone.Tenant != model.SystemTenant {
		k.part.Unsure = append(k.part.Unsure, gone)
	}
}

// tenants keeps the files that were stored, or moved to other volumes, from an index on.
func (k *fileSaver) tenants(from uint64) error {
	k.written = make(map[uint64]uint64)
	for _, v := range k.cat.Volumes() {
		if v.CreatedAt >= from {
			k.written[v.Id] = 0
		}
	}
	_, err := eachEntry(k.fs, true, from, math.MaxUint64, func(e *messages.LogEntry) error {
		cmd, _ := e.Command()
		for _, to := range cmd.MovedTo() {
			// Keep the lowest offset of each volume.
			if !k.moved(to) {
				k.written[to.GetVolume()] = to.GetOffset()
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	tenants, _ := k.cat.Tenants("", math.MaxInt32, false)
	for _, t := range tenants {
		k.buckets(t.Name)
		k.releases(t.Name)
		filesErr := k.tenant(t.Name, from)
		uploadsErr := k.uploads(t.Name, from)
		if err := cmp.Or(filesErr, uploadsErr); err != nil {
			return model.Errorf(model.CodeOf(err), "keep forgotten files",
				"the files of %s that only this log knows cannot be kept in %s: %w", t.Name, k.dir, err)
		}
	}
	return nil
}

// moved reports whether an extent was written in the entries read now.
func (k *fileSaver) moved(e *messages.Extent) bool {
	at, known := k.written[e.GetVolume()]
	return known && e.GetOffset() >= at
}

// pages returns the current files of a tenant, those of its releases, and its staged files.
func (k *fileSaver) pages(tenant string) iter.Seq[[]*messages.ListedFile] {
	prefixes := append([]string{"", model.ReleasesDir}, readAll(k, tenant, &messages.StagingsQuery{}).GetAreas()...)
	return func(yield func([]*messages.ListedFile) bool) {
		for _, prefix := range prefixes {
			for after, more := "", true; more; more = after != "" {
				page := k.cat.Page(&messages.List{Tenant: tenant, Prefix: prefix, After: after})
				if !yield(page.Files) {
					return
				}
				after = page.Next
			}
		}
	}
}

// maxKeptExtents limits the extents in a tar header, which has at most 1 MiB. Longer files stay in their volumes.
const maxKeptExtents = 8192

// tenant keeps the files of one tenant. If there are none, it creates no tar.
func (k *fileSaver) tenant(name string, from uint64) error {
	var kept []*messages.ListedFile
	for files := range k.pages(name) {
		for _, f := range files {
			if !k.unsure {
				k.part.Paths = append(k.part.Paths, pathHash(name, f.Path))
			}
			// An older file is kept only if compaction has moved its content in these entries. The cluster then looks
			// for it at the old address, which may be gone.
			if f.Row.LogIndex() < from && !slices.ContainsFunc(k.cat.Extents(f.Row), k.moved) {
				continue
			}
			// A trial copy finds out whether this node has all of the content, because a tar cannot skip a file that it
			// has begun. Any other file is only listed, and the replay fetches it from the nodes that have it.
			tooLong := f.Row.ManifestExtents > maxKeptExtents && verbatim(f.Row, k.cat.Extents(f.Row))
			if tooLong || k.copyContent(io.Discard, f.Row) != nil {
				away := &messages.LostFile{Tenant: name, Path: f.Path, Row: proto.CloneOf(f.Row)}
				away.Row.Extents = k.cat.Extents(f.Row)
				k.keepSchemes(away.Row.Extents)
				k.part.Away = append(k.part.Away, away)
				continue
			}
			kept = append(kept, f)
		}
	}
	if len(kept) == 0 {
		return nil
	}
	if k.unsure {
		name += unsureSuffix
	}
	return writeFile(k.fs, path.Join(k.dir, name+keptSuffix), func(w io.Writer) error {
		out := tar.NewWriter(w)
		for _, f := range kept {
			if err := k.file(out, f); err != nil {
				return err
			}
		}
		return out.Close()
	})
}

// file writes a kept file to a tar, with its row in a PAX record. The row has extents only if the file is kept
// verbatim, because the replay then needs the length and the encoding of each record.
func (k *fileSaver) file(out *tar.Writer, f *messages.ListedFile) error {
	row := proto.CloneOf(f.Row)
	row.Extents = nil
	row.Manifest = 0
	row.ManifestExtents = 0
	size := row.SizeBytes
	if extents := k.cat.Extents(f.Row); verbatim(row, extents) {
		row.Extents = extents
		size = 0
		for _, e := range extents {
			size += e.BodyBytes
		}
	}
	encoded, err := proto.Marshal(row)
	if err != nil {
		return err
	}
	head := &tar.Header{
		Typeflag: tar.TypeReg, Name: strings.TrimPrefix(f.Path, "/"), Mode: 0o644, Size: int64(size),
		Format:     tar.FormatPAX,
		ModTime:    time.UnixMilli(f.Row.ModifiedUnixMs),
		PAXRecords: map[string]string{paxRow: base64.StdEncoding.EncodeToString(encoded)},
	}
	if err := out.WriteHeader(head); err != nil {
		return err
	}
	return k.copyContent(out, f.Row)
}

// copyContent writes the kept form of a file to out. It fails unless this node has all of it, intact.
func (k *fileSaver) copyContent(out io.Writer, row *messages.FileRow) error {
	extents := k.cat.Extents(row)
	asStored := verbatim(row, extents)
	for _, e := range extents {
		body, err := k.readBody(e)
		if err == nil {
			body, err = keptForm(body, e, asStored)
		}
		if err != nil {
			return err
		}
		if _, err := out.Write(body); err != nil {
			return err
		}
	}
	return nil
}

// readBody reads a record from any disk that has it intact.
func (k *fileSaver) readBody(e *messages.Extent) (body []byte, err error) {
	id := model.VolumeID(e.Volume)
	for _, d := range k.disks {
		body, err = d.Volumes.ReadBody(id, e.Offset, e.RecordBytes, e.HeaderCrc32C, 0, e.BodyBytes, nil)
		if err == nil {
			break
		}
	}
	return body, err
}
