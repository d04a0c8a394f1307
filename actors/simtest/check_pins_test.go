package simtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

// This file checks invariant 13: a download is cut off only if it has lost both its pin and its file.

// readRetries is how often in a row a reader may find that the copies of its content are out of reach.
const readRetries = 30

// readSlowly downloads a file in pieces, with a pause after each. Once it has the first piece it must get all others,
// whatever happens to the file. Faults may delay it.
func (w *spaceWorld) readSlowly(n *siteNode, path string, pieces int, pause time.Duration) error {
	return w.readPieces(n.ctx, n, path, pieces, pause)
}

// readUnpinned is readSlowly for a reader that has lost its pin. It must get all pieces unless its version is deleted.
func (w *spaceWorld) readUnpinned(n *siteNode, path string, pieces int, pause time.Duration) error {
	return w.readPieces(context.WithValue(n.ctx, pinsLost{}, true), n, path, pieces, pause)
}

func (w *spaceWorld) readPieces(ctx context.Context, n *siteNode, path string, pieces int, pause time.Duration) error {
	found, err := n.edge.Stat(n.ctx, clientTenant, path, true)
	if err != nil {
		return err
	}
	content, err := n.edge.Content(ctx, clientTenant, path, found.Row, 0, found.Row.SizeBytes)
	if err != nil {
		return err
	}
	defer content.Close()
	want := w.model.payloads[payloadKey(found.Row)].body
	piece := make([]byte, len(want)/pieces+1)
	for at, failures := 0, 0; at < len(want); {
		dropped := len(found.Volumes) == 1 && w.dropped(found.Volumes[0].Id)
		size, err := content.Read(piece)
		switch code := model.CodeOf(err); {
		case err == nil && bytes.Equal(piece[:size], want[at:at+size]):
			if dropped {
				w.a.count("download follows moved content")
			}
			at, failures = at+size, 0
			n.Sleep(n.ctx, pause*time.Duration(size)/time.Duration(len(piece)))
		case err == nil:
			w.a.violate("a download of %s gets wrong bytes at %d", path, at)
			return nil
		case at == 0:
			return err
		case failures < readRetries && w.a.troubled &&
			(code == model.CodeUnavailable || code == model.CodeNoMaster || code == model.CodeDeadlineExceeded):
			failures++
			n.Sleep(n.ctx, time.Second)
		case ctx.Value(pinsLost{}) != nil:
			if n.stillExists(path, found.Row) {
				w.a.violate("live content is unreadable: a download of %s breaks at byte %d: %v", path, at, err)
			}
			return err
		default:
			w.a.violate("pinned content is unreadable: a download of %s breaks at byte %d: %v", path, at, err)
			return err
		}
	}
	w.a.count("download")
	if slices.ContainsFunc(found.Row.Extents, w.emptied) {
		w.a.count("download from an emptied volume")
	}
	return nil
}

func (w *spaceWorld) dropped(volume uint64) bool {
	c := w.a.newestCatalog()
	if c == nil {
		return false
	}
	_, there := c.Volume(volume)
	return !there
}

// emptied reports whether only pins keep the volume of an extent.
func (w *spaceWorld) emptied(e *messages.Extent) bool {
	c := w.a.newestCatalog()
	if c == nil {
		return false
	}
	row, there := c.Volume(e.Volume)
	return there && (compaction.Emptied(row) || (row.State == messages.VolumeState_SEALED && row.LiveBytes == 0))
}

// takenBackup is a backup for which the cluster has promised to keep space.
type takenBackup struct {
	file    recovery.Dir
	catalog *rules.Catalog
	extents []*messages.NamedExtent
	pin     uint64
	// evictedBefore counts files that were evicted before it was requested.
	evictedBefore uint64
	until         time.Duration // it is restorable at least until then
}

// backUp takes a backup as `tiercel backup save-catalog` does, and compares it with the reference model.
func (w *spaceWorld) backUp(n *siteNode) error {
	began, evicted := w.now(), w.evicted
	made := &messages.PrepareBackupReply{}
	for made.Index == 0 {
		reply, err := n.edge.Ask(n.ctx, &messages.PrepareBackup{Pending: made.Pending})
		if err != nil {
			return err
		}
		made = reply.(*messages.PrepareBackupReply)
	}
	b := &takenBackup{file: recovery.Dir{Name: "backup", FS: vfs.NewMemFS(1)}, pin: made.Pin.GetId()}
	file, err := b.file.FS.Create(b.file.Name)
	require.NoError(w.t, err)
	for offset, last := uint64(0), false; !last; {
		reply, err := n.edge.Ask(n.ctx, &messages.FetchSnapshot{Index: made.Index, Offset: offset})
		if err != nil {
			return err
		}
		piece := reply.(*messages.FetchSnapshotReply)
		_, err = file.WriteAt(piece.Data, int64(offset))
		require.NoError(w.t, err)
		offset, last = offset+uint64(len(piece.Data)), piece.Last
	}
	index := kv.NewIndex()
	_, err = snapshot.LoadFile(b.file.FS, b.file.Name, func(pairs []kv.Pair) error {
		index.Load(pairs)
		return nil
	})
	require.NoError(w.t, errors.Join(err, file.Close()))
	b.catalog, b.until, b.evictedBefore = rules.New(index), began+w.backupKeep, evicted
	b.extents = allExtents(b.catalog)
	w.compare("a backup", b.catalog.Page(allVersions()), began)
	w.a.count("backup")
	if made.Pin != nil {
		w.backups = append(w.backups, b)
	} else {
		w.a.violate("a backup has no pin")
	}
	return nil
}

// releaseAll releases all backups, including those whose reply was lost.
func (w *spaceWorld) releaseAll(n *siteNode) error {
	w.backups = nil
	status, err := n.edge.Cluster(n.ctx)
	if status.GetUnchecked() {
		return errors.New("there is no master")
	}
	for _, pin := range status.GetCluster().GetPins() {
		_, failure := n.edge.Ask(n.ctx, &messages.ReleaseBackup{Id: pin.Id})
		err = errors.Join(err, failure)
	}
	return err
}

// mayBeEvicted reports whether eviction, which does not wait for backups, may have freed a backup's volumes of a tier.
func (w *spaceWorld) mayBeEvicted(b *takenBackup, tier uint32) bool {
	if model.Tier(tier) != model.TierRebuildable {
		return false
	}
	if c := w.a.newestCatalog(); c != nil {
		w.evicted = max(w.evicted, c.Expiry().GetTotals().GetEvicted().GetFiles())
	}
	return w.evicted > b.evictedBefore
}

// checkBackups checks that each record of an unexpired backup is on some disk, at the address in the backup.
func (w *spaceWorld) checkBackups() {
	if slices.ContainsFunc(w.a.currentDisks(), func(d *disk) bool { return !d.serves() }) {
		return
	}
	for _, b := range w.backups {
		if w.now() >= b.until {
			continue
		}
		for _, named := range b.extents {
			e := named.Extent
			row, _ := b.catalog.Volume(e.Volume)
			if !w.mayBeEvicted(b, row.Tier) && !w.onDisks(row.Scheme(), e) {
				w.a.violate("pinned content is unreadable: backup %d needs %v for %s", b.pin, e, named.Path)
				return
			}
		}
		if slices.ContainsFunc(b.extents, func(n *messages.NamedExtent) bool { return w.emptied(n.Extent) }) {
			w.a.count("backup of an emptied volume")
		}
	}
}

// onDisks reports whether a record can be read from any disks, whether or not they are members of its volume.
func (w *spaceWorld) onDisks(scheme model.Scheme, e *messages.Extent) bool {
	fragments := map[model.Fragment]bool{}
	return slices.ContainsFunc(w.a.currentDisks(), func(d *disk) bool {
		if !scheme.Coded() {
			_, err := d.readBody(e)
			return err == nil
		}
		state, _ := d.copyOf(e.Volume)
		if _, err := d.readFragment(state.Fragment, e); err == nil {
			fragments[state.Fragment] = true
		}
		return len(fragments) >= scheme.Data()
	})
}

// restore replaces the cluster with a new node restored from a backup. The old nodes join it as workers. Every version
// in the backup must then be readable, unless a rule may remove it. The reference model ends here.
func (w *spaceWorld) restore(b *takenBackup) {
	w.t.Helper()
	w.checkBackups()
	s, old := w.a, slices.Clone(w.a.hosts)
	for _, h := range old {
		h.turnOff(false)
	}
	s.watch, w.model.files, w.backups = newWatched(), nil, nil
	w.wan.cuts++ // or the link brings newer files back
	disk := vfs.NewMemFS(w.seed)
	_, err := recovery.Restore(recovery.Options{
		Dirs: []recovery.Dir{{Name: "restored", FS: disk}}, Backup: b.file, Random: randomReader{s.random},
		Now: w.world.Now(),
	})
	require.NoError(w.t, err)
	workers := s.recoverOptions(old[0], true)
	workers.DiscardLog = true
	_, err = recovery.AsWorker(workers)
	require.NoError(w.t, err)
	s.params.Nodes++
	s.recoveries++
	s.troubled = true
	w.addHost(s, disk, largeDisk, false)
	w.until("the restored node serves", s.serving)
	for _, h := range old {
		h.turnOn()
	}
	files := slices.DeleteFunc(b.catalog.Page(allVersions()).Files, func(f *messages.ListedFile) bool {
		if f.Row.DeleteMarker {
			return true
		}
		d := w.model.dirOf(f.Path)
		return w.mayBeEvicted(b, f.Row.Tier) || d.evict || d.expire != 0 || (f.Row.Old() && d.keep != 0)
	})
	w.eventually(2*time.Minute, func() string {
		if err := s.try(func(n *siteNode) error { return w.readAll(n, files) }); err != nil {
			return fmt.Sprint("pinned content is unreadable after a restore: ", err)
		}
		return ""
	})
	s.count("restore")
}

// readAll returns an error unless the listed versions can be read and have the bytes that clients wrote.
func (w *spaceWorld) readAll(n *siteNode, files []*messages.ListedFile) error {
	for _, f := range files {
		if f.Row.DeleteMarker {
			continue
		}
		var id uint64
		if f.Row.Old() {
			id = f.Row.VersionID()
		}
		found, err := n.edge.StatVersion(n.ctx, clientTenant, f.Path, id, true)
		if err != nil {
			return fmt.Errorf("%s: %w", f.Path, err)
		}
		body := make([]byte, found.Row.SizeBytes)
		if err := n.edge.ReadAt(n.ctx, clientTenant, f.Path, found.Row, 0, body); err != nil {
			return fmt.Errorf("%s: %w", f.Path, err)
		}
		if !bytes.Equal(body, w.model.payloads[payloadKey(f.Row)].body) {
			return fmt.Errorf("%s has wrong bytes", f.Path)
		}
	}
	return nil
}
