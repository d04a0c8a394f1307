package recovery

import (
	"archive/tar"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/archive"
	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// Cluster is what Redo needs of the cluster (internal/data/edge Client).
type Cluster interface {
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	Ask(ctx context.Context, request messages.Headed) (messages.Answer, error)
	multipart.Store
	Barrier(ctx context.Context, tenant string) error
	Stat(ctx context.Context, tenant, path string, withVolumes bool) (*messages.StatReply, error)
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	ChangeBucket(ctx context.Context, change *messages.ChangeBucket) error
	ChangeAccess(ctx context.Context, change *messages.ChangeAccess) error
	ProbeExtent(ctx context.Context, e *messages.Extent) error
	ReadAside(ctx context.Context, disk string, m *messages.ReadExtent) (*messages.ReadExtentReply, error)
	CopyVersion(
		ctx context.Context, from string, row *messages.FileRow, req *model.PutRequest,
	) (*messages.PutReply, error)
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
}

// Redone counts the replayed changes.
type Redone struct {
	Created  int // files stored at their path
	Replaced int // files stored in place of the version that they had replaced before
	Aside    int // files stored under archive.LostFound, because the cluster has changed the path since
	Removed  int // files deleted or renamed
	Refilled int // files that the cluster had without their content
	// Named counts what operators must decide: files that may have been deleted, or could not be stored, and settings.
	// The file NamedIn lists them.
	Named   int
	NamedIn string
}

// Notice returns what was done, for operators, or "" if nothing had to be done.
func (r *Redone) Notice() string {
	if *r == (Redone{}) {
		return ""
	}
	s := fmt.Sprintf("replayed changes that were missing from the cluster's log: "+
		"%d files are back at their path, %d have their newer content, "+
		"%d have their content again, %d are deleted or renamed; %d are under %s, because the cluster has changed "+
		"their path since",
		r.Created, r.Replaced, r.Refilled, r.Removed, r.Aside, archive.LostFound)
	if r.Named > 0 {
		s += fmt.Sprintf("; %d are left for you to look at, in %s of its data directory", r.Named, r.NamedIn)
	}
	return s
}

// Redo repeats the changes that the cluster's log does not have, and that this node kept when it gave up its log
// (GiveUpLog). It returns one Redone for each such log. Changes that clients have made since are not touched. It can be
// interrupted and repeated; after an error some work is left.
func Redo(ctx context.Context, cluster Cluster, fs vfs.FS) (out []Redone, err error) {
	names, err := fs.List("quarantine")
	for _, name := range names {
		dir := path.Join("quarantine", name)
		if !strings.HasPrefix(dir, keptPrefix) {
			continue
		}
		part, partErr := readLostPart(fs, dir)
		if model.CodeOf(partErr) == model.CodeNotFound {
			continue // it was done before
		}
		r := &redoing{
			cluster: cluster, fs: fs, dir: dir, part: part, copied: make(map[*messages.LostFile]bool),
			gone: make(map[uint64]bool),
		}
		if partErr == nil {
			partErr = r.redoAll(ctx)
		}
		if partErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", dir, partErr))
			continue
		}
		out = append(out, r.done)
	}
	return out, err
}

// redoing is the work on one log that was given up.
type redoing struct {
	cluster    Cluster
	fs         vfs.FS
	dir        string
	part       *messages.LostPart
	gap        archive.Gap
	disks      []string // that can be reached
	away       []string // disks that cannot be reached
	generation uint64   // of the cluster, for paths under LostFound
	done       Redone
	named      []string
	copied     map[*messages.LostFile]bool // files that were renamed, and are stored under the new name
	noRoom     error                       // why the last of the waiting files did not fit
	waiting    []*messages.FileRow         // files that did not fit
	copying    bool                        // first pass of remove, which deletes nothing
	failed     error                       // why content could not be fetched
	gone       map[uint64]bool             // volumes that could not be read

	decommissioned []string // disks
	bucketNotes    []string // changes of buckets that are not replayed, for named
	unconfirmed    string   // the tenant of a tier 1 row that was seen since the last Barrier; empty: none
}

func (r *redoing) redoAll(ctx context.Context) error {
	if err := cmp.Or(r.suspendAccess(ctx), r.pinFragments(ctx, pinLease)); err != nil {
		return err
	}
	status, err := r.cluster.Cluster(ctx)
	if err != nil {
		return err
	}
	if status.Unchecked {
		return model.Errorf(model.CodeNoMaster, "replay changes", "there is no master")
	}
	r.generation = status.Cluster.GetGeneration()
	disks, rows := messages.DisksOf(status.WorkerNodes, status.Workers)
	for i, disk := range disks {
		switch rows[i].ReadState(disk) {
		case messages.WorkerState_HEALTHY, messages.WorkerState_DEGRADED:
			r.disks = append(r.disks, disk)
		case messages.WorkerState_UNREACHABLE:
			r.away = append(r.away, disk)
		case messages.WorkerState_DECOMMISSIONED:
			r.decommissioned = append(r.decommissioned, disk)
		}
	}
	r.gap = archive.Gap{
		From: r.part.From, Common: catalog.CommonBelow(r.part.Cluster, r.part.Committed, status.Cluster),
		RemovedAt: status.RemovedAt,
	}
	if err := r.storeBuckets(ctx); err != nil {
		return err
	}
	for range 2 { // the deletes of the first pass make room for the second
		if err := r.storeAll(ctx); err != nil {
			return err
		}
		if err := r.remove(ctx); err != nil {
			return err
		}
		if len(r.waiting) == 0 {
			if err := cmp.Or(r.storeUploads(ctx), r.writeNamed()); err != nil {
				return err
			}
			if err := r.confirm(ctx); err != nil {
				return err
			}
			if err := r.pinFragments(ctx, 0); err != nil {
				return err
			}
			list := path.Join(r.dir, lostPartFile)
			return rename(r.fs, list, list+storedSuffix)
		}
	}
	return r.noRoom
}

// suspendAccess suspends all credentials, once, if the lost part may have revoked one. Changes of access are not
// replayed: the holder of a revived credential may have created others since.
func (r *redoing) suspendAccess(ctx context.Context) error {
	if !r.part.AccessRestricted {
		return nil
	}
	if err := r.cluster.ChangeAccess(ctx, &messages.ChangeAccess{SuspendAll: true}); err != nil {
		return err
	}
	r.part.AccessRestricted = false
	return writeLostPart(r.fs, r.dir, r.part)
}

// storeAll stores the files of all tars that are not done.
func (r *redoing) storeAll(ctx context.Context) error {
	names, err := r.fs.List(r.dir)
	r.waiting = nil
	for _, name := range names {
		if err == nil && strings.HasSuffix(name, keptSuffix) {
			err = r.storeTar(ctx, path.Join(r.dir, name))
		}
	}
	return err
}

// storeTar stores the files of one tar, and marks it as done if all of them fit.
func (r *redoing) storeTar(ctx context.Context, name string) error {
	tenant, unsure := strings.CutSuffix(strings.TrimSuffix(path.Base(name), keptSuffix), unsureSuffix)
	file, err := r.fs.OpenReadOnly(name)
	if err != nil {
		return err
	}
	defer file.Close() // it was only read
	before := len(r.waiting)
	err = eachInTar(file, name+" cannot be read", func(head *tar.Header, body *io.SectionReader) error {
		f := &messages.LostFile{Tenant: tenant, Path: "/" + head.Name, Row: &messages.FileRow{}}
		row, err := base64.StdEncoding.DecodeString(head.PAXRecords[paxRow])
		if err = cmp.Or(err, messages.DecodeStored(row, f.Row)); err != nil {
			return model.Errorf(model.CodeCorrupt, "read kept files", "%s in %s has no row: %w", f.Path, name, err)
		}
		return r.store(ctx, f, !unsure, func(req *model.PutRequest) error {
			setBody(req, f.Row, io.NewSectionReader(body, 0, body.Size()))
			_, err := r.cluster.Put(ctx, req)
			return err
		})
	})
	if err != nil || len(r.waiting) > before {
		return err
	}
	if err := r.confirm(ctx); err != nil {
		return err
	}
	return rename(r.fs, name, name+storedSuffix)
}

// noteFound records a row that may make a write unnecessary. The row may be nil.
func (r *redoing) noteFound(tenant string, row *messages.FileRow) {
	if model.Tier(row.GetTier()) == model.TierCritical {
		r.unconfirmed = tenant
	}
}

// confirm waits until the standby has the tier 1 rows that were found. One Barrier covers all tenants.
func (r *redoing) confirm(ctx context.Context) error {
	if r.unconfirmed == "" {
		return nil
	}
	if err := r.cluster.Barrier(ctx, r.unconfirmed); err != nil {
		return err
	}
	r.unconfirmed = ""
	return nil
}

// now returns the cluster's present file at a path, or nil.
func (r *redoing) now(ctx context.Context, tenant, path string) (*messages.FileRow, error) {
	s, err := r.cluster.Stat(ctx, tenant, path, false)
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		return nil, nil
	case err != nil:
		return nil, err
	case s.Unchecked:
		return nil, model.Errorf(model.CodeNoMaster, "replay changes", "there is no master")
	}
	r.noteFound(tenant, s.Row)
	return s.Row, nil
}

// store stores a file again by calling put, if the cluster does not have it. A file that does not fit is added to
// waiting.
func (r *redoing) store(ctx context.Context, f *messages.LostFile, sure bool, put func(*model.PutRequest) error) error {
	now, err := r.now(ctx, f.Tenant, f.Path)
	if err != nil {
		return err
	}
	req := &model.PutRequest{
		Tenant: f.Tenant, Path: f.Path, Tier: model.Tier(f.Row.TierAsked), ContentType: f.Row.ContentType,
		Meta: f.Row.Meta, MustNotExist: true, Size: int64(f.Row.SizeBytes), Checksum: &f.Row.Crc32C,
		Lock: f.Row.Lock.Request(), Digests: f.Row.Digests.Request(), ReplayOf: f.Row.WriteID(),
		Placed: model.Tier(f.Row.Tier),
		Public: f.Row.Public && (now == nil || now.Public), // its owner may have made the path private since
	}
	count := &r.done.Created
	again, err := r.unlessStagingEnded(ctx, f, r.gap.Store(f.Row, now, sure))
	if err != nil {
		return err
	}
	if model.InReleasesDir(f.Path) && again != archive.Leave {
		again = archive.Aside // a release is never assembled file by file
	}
	switch again {
	case archive.Leave:
		otherKey := (now.NeedsCustomerKey() || f.Row.NeedsCustomerKey()) &&
			!proto.Equal(now.GetEncryption(), f.Row.Encryption)
		// The version keeps its SHA-256, so a peer's word that the content is equal is not enough.
		unproven := f.Row.LinkStamp != nil && now.SHA256() != nil && string(now.SHA256()) != string(f.Row.SHA256())
		if otherKey || unproven || !archive.Identical(now, f.Row) {
			return nil
		}
		if there, err := r.readable(ctx, f, now); err != nil || there {
			return err
		}
		req.Tier, req.ContentType, req.Meta = model.Tier(now.TierAsked), now.ContentType, now.Meta
		req.SameContent, req.Placed, req.Lock = true, model.Tier(now.Tier), model.Lock{} // the version stays as it is
		req.MustNotExist, req.IfMatch, req.Versions = false, true, []uint64{now.Version}
		req.Inherited = now.Encryption.Request()
		count = &r.done.Refilled
	case archive.Replace:
		req.MustNotExist, req.IfMatch, req.Versions = false, true, []uint64{now.Version}
		count = &r.done.Replaced
	case archive.Aside:
		was := release.UserPath(f.Path)
		req.Path = archive.LostPath(r.generation, was, r.part.From, f.Row.Version, 0)
		req.Meta, req.Public, req.Placed = archive.LostMeta(was, 0), false, model.TierUnset
		count = &r.done.Aside
		if there, err := r.now(ctx, f.Tenant, req.Path); err != nil || there != nil {
			return err // an earlier call has stored it
		}
	}
	if err = put(req); model.CodeOf(err) == model.CodeConflict && req.Lock != (model.Lock{}) {
		req.Lock = model.Lock{} // the directory has no object lock: it is LostFound, or its rule was lost, too
		err = put(req)
	}
	if mustWait(err) {
		r.noRoom, r.waiting = err, append(r.waiting, f.Row)
		return nil
	}
	switch model.CodeOf(err) {
	case "":
		*count++
		return nil
	case model.CodePreconditionFailed:
		if again == archive.Aside {
			r.noteFound(f.Tenant, f.Row)
			return nil // an earlier call has stored it
		}
		return err // a client has just changed the path; the next call will see that
	default:
		return unlessLinked(err)
	}
}

// mustWait reports whether a file cannot be stored until there is room, or an operator has changed a key or a rule. The
// other files do not wait for it.
func mustWait(err error) bool {
	switch model.ReasonOf(err) {
	case model.ReasonNoKey, model.ReasonKeyMissing:
		return true
	}
	return model.CodeOf(err) == model.CodeQuotaExceeded || model.CodeOf(err) == model.CodeClusterFull
}

// unlessStagingEnded returns archive.Aside in place of a write to a staging area that the cluster does not have.
func (r *redoing) unlessStagingEnded(
	ctx context.Context, f *messages.LostFile, again archive.Again,
) (archive.Again, error) {
	area := model.StagingOf(f.Path)
	if area == "" || again == archive.Leave {
		return again, nil
	}
	page, err := messages.Ask(ctx, r.cluster, f.Tenant, &messages.StagingsQuery{Prefix: area})
	if len(page.GetAreas()) == 0 {
		return archive.Aside, err
	}
	return again, nil
}

// readable reports whether the cluster has the content of its file. Compaction may have moved the content in the lost
// part of the log, and dropped the volumes in which the cluster looks for it.
func (r *redoing) readable(ctx context.Context, f *messages.LostFile, now *messages.FileRow) (bool, error) {
	extents, err := r.cluster.Extents(ctx, f.Tenant, f.Path, now)
	if err != nil {
		if model.CodeOf(err) == model.CodeCorrupt {
			err = nil // the catalog says that a piece is lost
		}
		return false, err
	}
	for _, e := range extents {
		if !r.gone[e.Volume] {
			r.gone[e.Volume] = r.cluster.ProbeExtent(ctx, e) != nil
		}
		if r.gone[e.Volume] {
			return false, ctx.Err()
		}
	}
	return true, nil
}
