package fsck

import (
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/volume"
)

// filePrefix begins the keys of file rows: f/<tenant>\0<path> (messages/rows.proto).
const filePrefix = "f/"

// manifestPart is how many extents of a large file are held at a time.
const manifestPart = 4096

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// oneFile is a file row to be checked.
type oneFile struct {
	tenant, path string
	row          *messages.FileRow
}

// own reports whether the file is one that the cluster itself has stored: a checkpoint or the journal of its catalog.
func (f oneFile) own() bool { return f.tenant == model.SystemTenant }

// checkFiles checks every file of every tenant. One goroutine walks the catalog, and several read content.
func (c *check) checkFiles() {
	queue := make(chan oneFile, 16*c.opt.Jobs)
	view := c.catalog.View()
	defer view.Close()
	var workers sync.WaitGroup
	// These run in reverse order: the queue is closed, the workers finish, and only then is their view closed.
	defer workers.Wait()
	defer close(queue)
	for range c.opt.Jobs {
		workers.Go(func() {
			r := reader{c: c, view: view}
			for f := range queue {
				r.file(f)
				c.opt.Watch.Done()
			}
		})
	}
	previous := "" // tenant
	kv.Each(c.index, filePrefix, func(key, value string) {
		f := oneFile{row: &messages.FileRow{}}
		f.tenant, f.path = namespace.SplitFileKey(key[len(filePrefix):])
		if err := messages.DecodeStored([]byte(value), f.row); err != nil {
			c.report.add(Problem{
				Kind: KindCatalog, Tenant: f.tenant, Path: f.path, Message: "its row cannot be read: " + err.Error(),
			})
			return
		}
		if f.own() {
			c.report.OwnFiles++
			c.report.OwnBytes += int64(f.row.SizeBytes)
		} else {
			// The keys are sorted by tenant, so each change is a further tenant.
			if f.tenant != previous {
				previous = f.tenant
				c.report.Tenants++
			}
			c.report.Files++
			c.report.FileBytes += int64(f.row.SizeBytes)
		}
		c.opt.Watch.Found(1, int64(f.row.SizeBytes))
		queue <- f
	})
}

// reader checks files one after the other.
type reader struct {
	c      *check
	view   *catalog.View
	buffer []byte
}

// errElsewhere means that the content is on other nodes only.
var errElsewhere = errors.New("its content is on other nodes")

// errLost means that the catalog lists the content as lost.
var errLost = errors.New("the log says that its content is gone; delete it or store it again")

// file checks one file: every extent, and the checksum of the whole.
func (r *reader) file(f oneFile) {
	sum := content{}
	err := r.extents(f.row, func(e *messages.Extent) error { return r.extent(&sum, e) })
	// The checksum of the whole file cannot be computed from the part that this node has.
	if err == nil && sum.partial {
		err = errElsewhere
	}
	switch {
	case err == nil:
		err = sum.compare(f.row, r.c.opt.Quick)
	case errors.Is(err, errElsewhere):
		if f.own() {
			atomic.AddInt64(&r.c.report.OwnElsewhere, 1)
		} else {
			atomic.AddInt64(&r.c.report.ElsewhereFiles, 1)
		}
		return
	}
	// After an interruption, err may be that of the context, which is no damage.
	if r.c.ctx.Err() != nil {
		return
	}
	if err != nil {
		kind := KindFile
		if errors.Is(err, errLost) {
			kind = KindLost
		}
		text := message(err)
		if f.row.Old() {
			text = fmt.Sprintf("old version %d: %s", f.row.VersionID(), text)
		}
		r.c.report.add(Problem{Kind: kind, Tenant: f.tenant, Path: f.path, Message: text})
	}
}

// extents calls fn for each extent of a file, in order.
func (r *reader) extents(row *messages.FileRow, fn func(*messages.Extent) error) error {
	for _, e := range row.Extents {
		if err := fn(e); err != nil {
			return err
		}
	}
	// A large file has its extents in separate rows of the catalog, its manifest. ManifestExtents is their number.
	for at := uint64(0); at < row.ManifestExtents; {
		var part []*messages.Extent
		err := r.view.Read(func(v *catalog.ViewReader) { part = v.Manifest(row.Manifest, at, manifestPart) })
		if err != nil {
			return err
		}
		if len(part) == 0 {
			return fmt.Errorf("its list of extents ends after %d of %d", at, row.ManifestExtents)
		}
		for _, e := range part {
			if err := fn(e); err != nil {
				return err
			}
		}
		at += uint64(len(part))
	}
	return nil
}

// content accumulates the size and checksum of a file.
type content struct {
	bytes   uint64
	crc     uint32
	partial bool // some extents have not reached this node yet
}

func (s *content) compare(row *messages.FileRow, quick bool) error {
	switch {
	case s.bytes != row.SizeBytes:
		return fmt.Errorf("its extents have %d bytes together, but it has %d", s.bytes, row.SizeBytes)
	case !quick && s.crc != row.Crc32C:
		return fmt.Errorf("every piece is intact, but the checksum of the whole is %08x and should be %08x",
			s.crc, row.Crc32C)
	}
	return nil
}

// extent checks one extent, and its bytes unless the check is quick.
func (r *reader) extent(sum *content, e *messages.Extent) error {
	c := r.c
	if c.ctx.Err() != nil {
		return c.ctx.Err()
	}
	id := model.VolumeID(e.Volume)
	row := c.volumeRows[e.Volume]
	d := c.holderOf(row)
	switch state := storage.ExtentState(row, e); {
	case state == storage.ExtentLost:
		return errLost
	case state == storage.ExtentDropped:
		return fmt.Errorf("it names volume %d, which is gone", id)
	// No disk of this node has the volume. This ends the check of the file; scanVolumes still verifies the local
	// records of its later extents.
	case d == nil:
		return errElsewhere
	}
	end := d.states[id].End
	// The record is in the part of the volume that this copy has yet to receive.
	if d.behind[id] && e.Offset+e.RecordBytes > end && e.Offset+e.RecordBytes <= fullEnd(row) {
		sum.partial = true
		return nil // the file's other extents are still checked
	}
	if e.Offset < volume.DataStart || e.Offset+e.RecordBytes > end {
		return fmt.Errorf("it names bytes %d to %d of volume %d, whose intact records end at %d", e.Offset,
			e.Offset+e.RecordBytes, id, end)
	}
	sum.bytes += e.ContentBytes()
	if c.opt.Quick {
		return nil
	}
	crc, err := r.record(d, row, e)
	if err != nil {
		return err
	}
	sum.crc = model.JoinChecksums(sum.crc, crc, e.ContentBytes())
	atomic.AddInt64(&c.report.CheckedBytes, int64(e.ContentBytes()))
	d.covered[id].add(e.Offset, e.Offset+e.RecordBytes)
	c.opt.Watch.Moved(int64(e.ContentBytes()))
	return nil
}

// record verifies what this node stores of a record, and returns the checksum of its content. That of a fragment or of
// an encoded body comes from the record's header, so neither keys nor other nodes are needed.
func (r *reader) record(d *diskCheck, row *messages.VolumeRow, e *messages.Extent) (crc uint32, err error) {
	volumes := d.disk.Volumes
	id := model.VolumeID(e.Volume)
	coded := row.Scheme().Coded()
	if coded {
		err = d.fragment(row, e)
	} else {
		r.buffer, err = volumes.ReadBody(id, e.Offset, e.RecordBytes, e.HeaderCrc32C, 0, e.BodyBytes, r.buffer[:0])
	}
	if err != nil {
		return 0, err
	}
	if !coded && e.Encoding == nil {
		return crc32.Checksum(r.buffer, castagnoli), nil
	}
	header, err := volumes.Header(id, e.Offset)
	if err == nil && header.Encoding != e.Encoding.Model() {
		err = fmt.Errorf("its record at byte %d of volume %d is not encoded as the catalog says", e.Offset, id)
	}
	return header.ContentCRC(), err
}

func (d *diskCheck) fragment(row *messages.VolumeRow, e *messages.Extent) error {
	id := model.VolumeID(e.Volume)
	at := volume.Placed{Offset: e.Offset, RecordBytes: e.RecordBytes, HeaderCRC: e.HeaderCrc32C}
	p, err := d.disk.Volumes.ReadFragment(id, at, d.states[id].Fragment.Index, 0,
		row.Scheme().MemberBytes(e.BodyBytes), nil)
	if len(p.Damaged) > 0 {
		return fmt.Errorf(
			"its fragment at byte %d of volume %d is damaged; a running cluster rebuilds it from %d others",
			e.Offset, id, row.Scheme().Data())
	}
	return err
}
