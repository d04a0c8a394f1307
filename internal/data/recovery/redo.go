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

// This file replays the lost part of a log: entries that this node had, but that the cluster has continued without.
// GiveUpLog has saved their outcome in a directory below quarantine/:
//
//   - one tar for each tenant with the kept files, whose content was on this node. A second tar, marked as unsure, has
//     the files of entries that are not known to be committed;
//   - a list (messages.LostPart) of everything else: the paths that existed, the "away" files whose content is on other
//     nodes, and the buckets, uploads and releases.
//
// The replay uses ordinary requests, while clients use the cluster. It keeps these invariants:
//
//   - It never overwrites a change that a client has made since. Each write is conditional on the version that the
//     replay has seen, and a kept file whose path has changed goes under archive.LostFound.
//   - It can be interrupted and repeated. A write carries the id of the lost write, by which a later attempt, or
//     another node that kept the same file, recognizes it.
//   - A tar or the list is marked as done only when its changes are as durable as acknowledged writes.

// Cluster is what Redo needs of the running cluster. The Client of internal/data/edge implements it.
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

// Redone counts the changes that one attempt has replayed from one log.
type Redone struct {
	Created  int // files stored at a path that was free
	Replaced int // files stored in place of the version that they had replaced in the lost part
	Aside    int // files stored under archive.LostFound, because the cluster has changed the path since
	Removed  int // files deleted or renamed
	Refilled int // files whose row the cluster had, but whose content it could not read
	// Named counts the cases that an operator must decide: files that may have been deleted or could not be stored, and
	// changed settings. NamedIn is the path of the text file that lists them, within the data directory.
	Named   int
	NamedIn string
}

// Notice returns a summary for operators, or "" if nothing had to be done.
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

// Redo replays the lost part of each log that this node has given up. fs is its data directory. Redo returns one Redone
// for each log that it has finished. After an error some work is left, and the caller should call it again later.
func Redo(ctx context.Context, cluster Cluster, fs vfs.FS) (finished []Redone, err error) {
	names, err := fs.List("quarantine")
	for _, name := range names {
		dir := path.Join("quarantine", name)
		if !strings.HasPrefix(dir, keptPrefix) {
			continue
		}
		part, partErr := readLostPart(fs, dir)
		if model.CodeOf(partErr) == model.CodeNotFound {
			continue // an earlier call has finished this log, and renamed its list
		}

		r := &redoRun{
			cluster: cluster, fs: fs, dir: dir, part: part,
			storedAway: make(map[*messages.LostFile]bool), unreadableVolumes: make(map[uint64]bool),
		}
		if partErr == nil {
			partErr = r.run(ctx)
		}
		if partErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", dir, partErr))
			continue // the other logs do not depend on this one
		}
		finished = append(finished, r.done)
	}
	return finished, err
}

// redoRun is one attempt to replay the lost part of one log.
type redoRun struct {
	cluster Cluster
	fs      vfs.FS
	dir     string             // the directory in fs with the tars and the list
	part    *messages.LostPart // that list

	// The state of the cluster at the start of the attempt.
	gap                 archive.Gap // where its log differs from the old one; decides what happens to each file
	clusterGeneration   uint64      // part of the paths under archive.LostFound
	reachableDisks      []string    // these are asked for the content of away files
	unreachableDisks    []string    // they may have such content, so it is not given up as lost
	decommissionedDisks []string    // likewise, but only for the coded volumes of which they are members

	done        Redone
	openCases   []string // the lines of the file Redone.NamedIn
	bucketNotes []string // lines for openCases about changes of buckets that are not replayed

	// waiting has the files of this pass that the cluster has refused for now (see mustWait), and waitCause the newest
	// such refusal. No file that may have the same content as a waiting one is deleted.
	waiting   []*messages.FileRow
	waitCause error
	// unconfirmedTenant is not empty if the attempt has found a row of tier 1 since its last barrier. It is the tenant
	// of the newest such row. See awaitStandby.
	unconfirmedTenant string
	unreadableVolumes map[uint64]bool // volumes in which a probe has failed

	// The state of replayRemovals.
	storedAway map[*messages.LostFile]bool // away files that need no further write
	copyOnly   bool                        // renamed files get their new names, but nothing is deleted yet
	fetchErr   error                       // why the content of an away file could not be fetched
}

// run replays the lost part, and marks its list as done if nothing is left.
func (r *redoRun) run(ctx context.Context) error {
	// The pin keeps compaction from dropping the coded volumes that away files are read from. It is taken even if the
	// suspension fails, because a later attempt still needs the fragments.
	suspendErr := r.suspendAccess(ctx)
	pinErr := r.pinSources(ctx, pinLease)
	if err := cmp.Or(suspendErr, pinErr); err != nil {
		return err
	}
	if err := r.readClusterState(ctx); err != nil {
		return err
	}

	// Buckets and files are stored before anything is deleted. After a deletion, the next attempt cannot tell a name
	// that was always free from one that a client has deleted (Gap.RemovedAt), and would not restore it in place.
	if err := r.storeBuckets(ctx); err != nil {
		return err
	}
	// A file may fit only after the deletions of the lost part have made room, so a second pass retries such files.
	for range 2 {
		if err := r.storeTars(ctx); err != nil {
			return err
		}
		if err := r.replayRemovals(ctx); err != nil { // it stores the away files first, which may be renamed ones
			return err
		}
		if len(r.waiting) == 0 {
			return r.finish(ctx)
		}
	}
	return r.waitCause
}

// suspendAccess suspends all credentials if the lost part may have revoked one. Changes of access are not replayed,
// because the holder of a revived credential may have created others since.
func (r *redoRun) suspendAccess(ctx context.Context) error {
	if !r.part.AccessRestricted {
		return nil
	}
	if err := r.cluster.ChangeAccess(ctx, &messages.ChangeAccess{SuspendAll: true}); err != nil {
		return err
	}
	// The list records this, so that a later attempt does not suspend credentials that an admin has resumed.
	r.part.AccessRestricted = false
	return writeLostPart(r.fs, r.dir, r.part)
}

// readClusterState finds out which disks can be read, and where the cluster's log differs from the old one.
func (r *redoRun) readClusterState(ctx context.Context) error {
	status, err := r.cluster.Cluster(ctx)
	if err != nil {
		return err
	}
	if status.Unchecked {
		return errNoMaster()
	}

	r.clusterGeneration = status.Cluster.GetGeneration()
	disks, workers := messages.DisksOf(status.WorkerNodes, status.Workers)
	for i, disk := range disks {
		switch workers[i].ReadState(disk) {
		case messages.WorkerState_HEALTHY, messages.WorkerState_DEGRADED:
			r.reachableDisks = append(r.reachableDisks, disk)
		case messages.WorkerState_UNREACHABLE:
			r.unreachableDisks = append(r.unreachableDisks, disk)
		case messages.WorkerState_DECOMMISSIONED:
			r.decommissionedDisks = append(r.decommissionedDisks, disk)
		}
	}
	r.gap = archive.Gap{
		From:      r.part.From,
		Common:    catalog.CommonBelow(r.part.Cluster, r.part.Committed, status.Cluster),
		RemovedAt: status.RemovedAt,
	}
	return nil
}

// errNoMaster returns the error for an unchecked reply, which no master has confirmed. Such a reply may be outdated,
// so the replay bases no decision on it.
func errNoMaster() error {
	return model.Errorf(model.CodeNoMaster, "replay changes", "there is no master")
}

// finish does the steps that follow the files, and marks the list as done.
func (r *redoRun) finish(ctx context.Context) error {
	// The operator gets the list of open cases even if an upload fails.
	uploadErr := r.storeUploads(ctx)
	listErr := r.writeOpenCases()
	if err := cmp.Or(uploadErr, listErr); err != nil {
		return err
	}
	if err := r.awaitStandby(ctx); err != nil {
		return err
	}
	if err := r.pinSources(ctx, 0); err != nil { // a duration of 0 releases the pin
		return err
	}
	// The rename comes last, because no attempt follows it.
	list := path.Join(r.dir, lostPartFile)
	return rename(r.fs, list, list+storedSuffix)
}

// storeTars begins a pass: it stores the files of each tar that is not marked as done.
func (r *redoRun) storeTars(ctx context.Context) error {
	r.waiting = nil
	names, err := r.fs.List(r.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, keptSuffix) {
			continue
		}
		if err := r.storeTar(ctx, path.Join(r.dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// storeTar stores the files of one tar, and marks it as done unless one of them must wait.
func (r *redoRun) storeTar(ctx context.Context, name string) error {
	tenant, unsure := strings.CutSuffix(strings.TrimSuffix(path.Base(name), keptSuffix), unsureSuffix)
	file, err := r.fs.OpenReadOnly(name)
	if err != nil {
		return err
	}
	defer file.Close() // it was only read

	waitingBefore := len(r.waiting)
	err = eachInTar(file, name+" cannot be read", func(header *tar.Header, body *io.SectionReader) error {
		kept := &messages.LostFile{Tenant: tenant, Path: "/" + header.Name, Row: &messages.FileRow{}}
		encodedRow, err := base64.StdEncoding.DecodeString(header.PAXRecords[paxRow])
		if err == nil {
			err = messages.DecodeStored(encodedRow, kept.Row)
		}
		if err != nil {
			return model.Errorf(model.CodeCorrupt, "read kept files", "%s in %s has no row: %w", kept.Path, name, err)
		}
		return r.store(ctx, kept, !unsure, func(req *model.PutRequest) error {
			// Each call gets a new reader, because store may send the content twice.
			setBody(req, kept.Row, io.NewSectionReader(body, 0, body.Size()))
			_, err := r.cluster.Put(ctx, req)
			return err
		})
	})
	if err != nil || len(r.waiting) > waitingBefore {
		return err
	}

	if err := r.awaitStandby(ctx); err != nil {
		return err
	}
	return rename(r.fs, name, name+storedSuffix)
}

// currentFile returns the row that the cluster has at a path, or nil if the path is free.
func (r *redoRun) currentFile(ctx context.Context, tenant, path string) (*messages.FileRow, error) {
	reply, err := r.cluster.Stat(ctx, tenant, path, false)
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		return nil, nil
	case err != nil:
		return nil, err
	case reply.Unchecked:
		return nil, errNoMaster()
	}
	r.noteFound(tenant, reply.Row)
	return reply.Row, nil
}

// noteFound records for awaitStandby that the cluster has a row which may make a write unnecessary. row may be nil.
// Only tier 1 counts, because a write to another tier does not wait for the standby either.
func (r *redoRun) noteFound(tenant string, row *messages.FileRow) {
	if model.Tier(row.GetTier()) == model.TierCritical {
		r.unconfirmedTenant = tenant
	}
}

// awaitStandby waits until the standby has the rows of tier 1 that the attempt has found. A read can see a write that
// only the master has so far. If the replay marked its work as done because of that write, a takeover by the standby
// would lose the file. One barrier covers all tenants.
func (r *redoRun) awaitStandby(ctx context.Context) error {
	if r.unconfirmedTenant == "" {
		return nil
	}
	if err := r.cluster.Barrier(ctx, r.unconfirmedTenant); err != nil {
		return err
	}
	r.unconfirmedTenant = ""
	return nil
}

// store replays the write of one file, if the cluster lacks it. put adds the content to a request and sends it.
// committed says whether the write is known to have been committed; if not, it replaces no file. If the cluster refuses
// the file for now, store adds it to r.waiting and returns nil.
func (r *redoRun) store(
	ctx context.Context, kept *messages.LostFile, committed bool, put func(*model.PutRequest) error,
) error {
	current, err := r.currentFile(ctx, kept.Tenant, kept.Path)
	if err != nil {
		return err
	}
	action, err := r.chooseAction(ctx, kept, current, committed)
	if err != nil {
		return err
	}

	req := createRequest(kept, current)
	counter := &r.done.Created
	switch action {
	case archive.Leave: // the row needs no replay, but its content may be gone
		refill, err := r.needsRefill(ctx, kept, current)
		if err != nil || !refill {
			return err
		}
		keepAttributes(req, current)
		requireVersion(req, current.Version)
		counter = &r.done.Refilled
	case archive.Replace:
		requireVersion(req, current.Version)
		counter = &r.done.Replaced
	case archive.Aside:
		r.redirectToLostFound(req, kept)
		stored, err := r.currentFile(ctx, kept.Tenant, req.Path)
		if err != nil || stored != nil {
			return err // nil if an earlier attempt has stored it
		}
		counter = &r.done.Aside
	}

	err = put(req)
	if model.CodeOf(err) == model.CodeConflict && req.Lock != (model.Lock{}) {
		// The directory has no object lock: it is archive.LostFound, or its rule was lost, too. The content is still
		// worth storing.
		req.Lock = model.Lock{}
		err = put(req)
	}

	if mustWait(err) {
		r.waiting = append(r.waiting, kept.Row)
		r.waitCause = err
		return nil
	}
	switch model.CodeOf(err) {
	case "":
		*counter++
		return nil
	case model.CodePreconditionFailed:
		if action == archive.Aside {
			// The path under archive.LostFound names the version, so another attempt has stored this same file.
			r.noteFound(kept.Tenant, kept.Row)
			return nil
		}
		return err // a client has just changed the path; the next attempt decides again
	default:
		return unlessLinked(err) // ignores the refusal of a path that a link keeps up to date
	}
}

// chooseAction decides where a kept file goes. current is the cluster's file at its path, or nil. The result is one of:
//
//   - Leave: the cluster has had this version, or has the same content;
//   - Create: the path is free, and no client can have deleted the file;
//   - Replace: no client has written the path since, and the kept write is known to be committed;
//   - Aside: the file goes under archive.LostFound.
func (r *redoRun) chooseAction(
	ctx context.Context, kept *messages.LostFile, current *messages.FileRow, committed bool,
) (archive.ReplayAction, error) {
	action := r.gap.Store(kept.Row, current, committed)
	if action == archive.Leave {
		return action, nil
	}
	if area := model.StagingOf(kept.Path); area != "" {
		// The cluster rejects writes to a staging area that has ended, or that only the lost part had created.
		page, err := messages.Ask(ctx, r.cluster, kept.Tenant, &messages.StagingsQuery{Prefix: area})
		if len(page.GetAreas()) == 0 {
			return archive.Aside, err // after an error, the caller ignores the action
		}
	}
	if model.InReleasesDir(kept.Path) {
		return archive.Aside, nil // a release is published as a whole, never file by file
	}
	return action, nil
}

// createRequest returns a request without a body that stores a kept file at its path, if that path is free.
func createRequest(kept *messages.LostFile, current *messages.FileRow) *model.PutRequest {
	row := kept.Row
	madePrivateSince := current != nil && !current.Public
	return &model.PutRequest{
		Tenant: kept.Tenant, Path: kept.Path, MustNotExist: true, ReplayOf: row.WriteID(),
		Size: int64(row.SizeBytes), Checksum: &row.Crc32C, Digests: row.Digests.Request(),
		Tier: model.Tier(row.TierAsked), Placed: model.Tier(row.Tier), // Placed applies if the client named no tier
		ContentType: row.ContentType, Meta: row.Meta, Lock: row.Lock.Request(),
		Public: row.Public && !madePrivateSince,
	}
}

// requireVersion makes a request replace exactly one version, so that it fails if a client changes the path first.
func requireVersion(req *model.PutRequest, version uint64) {
	req.MustNotExist = false
	req.IfMatch = true
	req.Versions = []uint64{version}
}

// keepAttributes makes a request supply only the content of the current file. Its attributes and its lock stay.
func keepAttributes(req *model.PutRequest, current *messages.FileRow) {
	req.SameContent = true
	req.Tier = model.Tier(current.TierAsked)
	req.Placed = model.Tier(current.Tier)
	req.ContentType = current.ContentType
	req.Meta = current.Meta
	req.Lock = model.Lock{}
	req.Inherited = current.Encryption.Request()
}

// redirectToLostFound makes a request store a private file under archive.LostFound, with the old path in its metadata.
func (r *redoRun) redirectToLostFound(req *model.PutRequest, kept *messages.LostFile) {
	oldPath := release.UserPath(kept.Path)
	// The two numbers only make the name unique. A scan passes a volume and an offset. Here they are the same in each
	// attempt, which is how a later one finds the file.
	req.Path = archive.LostPath(r.clusterGeneration, oldPath, r.part.From, kept.Row.Version, 0)
	req.Meta = archive.LostMeta(oldPath, 0)
	req.Public = false
	req.Placed = model.TierUnset // the new path decides the tier, unless the client has named one
}

// needsRefill reports whether the cluster's file has the same content as the kept one, but cannot be read. That happens
// if compaction has moved the content in the lost part, and dropped the volumes in which the cluster looks for it.
// current may be nil.
func (r *redoRun) needsRefill(ctx context.Context, kept *messages.LostFile, current *messages.FileRow) (bool, error) {
	// Encrypted records are replayed unchanged, so a refill must not change which key a client has to supply.
	usesCustomerKey := current.NeedsCustomerKey() || kept.Row.NeedsCustomerKey()
	otherKey := usesCustomerKey && !proto.Equal(current.GetEncryption(), kept.Row.Encryption)
	// Identical also accepts the word of a linked cluster that two contents are equal. That is not enough here: the
	// refilled version keeps its SHA-256, which must stay true, so the kept file must have the same one.
	fromLink := kept.Row.LinkStamp != nil
	unproven := fromLink && current.SHA256() != nil && string(current.SHA256()) != string(kept.Row.SHA256())
	if otherKey || unproven || !archive.Identical(current, kept.Row) {
		return false, nil
	}

	extents, err := r.cluster.Extents(ctx, kept.Tenant, kept.Path, current)
	if model.CodeOf(err) == model.CodeCorrupt {
		return true, nil // the catalog knows that an extent is lost
	}
	if err != nil {
		return false, err
	}
	// A volume in which one probe has failed counts as unreadable for the rest of the attempt. A success says nothing
	// about the other extents.
	for _, extent := range extents {
		if !r.unreadableVolumes[extent.Volume] {
			r.unreadableVolumes[extent.Volume] = r.cluster.ProbeExtent(ctx, extent) != nil
		}
		if r.unreadableVolumes[extent.Volume] {
			return true, ctx.Err() // a probe that was cancelled proves no loss
		}
	}
	return false, nil
}

// mustWait reports whether a file cannot be stored until there is room, or until an operator has changed a key or a
// rule. The other files do not wait for it.
func mustWait(err error) bool {
	switch model.ReasonOf(err) {
	case model.ReasonNoKey, model.ReasonKeyMissing:
		return true
	}
	return model.CodeOf(err) == model.CodeQuotaExceeded || model.CodeOf(err) == model.CodeClusterFull
}
