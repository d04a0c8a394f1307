package repository

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/access"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// This file walks the entries of a backup, adapts them, and collects them in batches. flush (restore_batch.go) sends
// the missing content of a batch to the cluster and installs its entries. The catalog gives each entry a verdict, such
// as restored, unchanged, exists or refused, which count (restore_count.go) records.
//
// Content waits in an upload in the cluster until its file is installed. The name of that upload follows from the
// backup, the scope and Into, and every step can be repeated. So a second run continues an interrupted one.

// RestoreOptions say what is restored, and where.
type RestoreOptions struct {
	Scope
	// Into, if it is not empty, replaces Scope.Prefix in all paths. It is "/", or a path without a slash at its end.
	// Only files, releases and bindings are restored then.
	Into string
	// IntoDirectory says that Into is a directory. If the prefix is a single file, that keeps its name within Into.
	IntoDirectory bool
	// Overwrite replaces the files, rules and settings of the cluster that differ from the saved ones.
	Overwrite bool
	// KeepExisting allows a restore of the whole backup into a cluster that has files. It keeps them, as a restore of
	// each tenant would.
	KeepExisting bool
}

// Restored is the outcome of a restore.
type Restored struct {
	Tally
	Releases    int64 `json:"releases"`
	Activated   int64 `json:"activated_releases"`    // releases that became current in place of another one
	Credentials int64 `json:"suspended_credentials"` // restored, but rejected until an admin resumes them
	Unversioned int64 `json:"skipped_old_versions"`  // old versions whose directory has no versioning
	Unlocked    int64 `json:"dropped_locks"`         // locked files whose directory has no object lock
	Private     int64 `json:"dropped_acls"`          // public files whose bucket forbids public ACLs
	Retained    int64 `json:"added_retentions"`      // files whose directory had a default retention before the restore
	Paused      bool  `json:"lifecycle_paused"`      // lifecycle rules wait for ResumeRules
}

// A batch is flushed when it reaches one of these limits.
const (
	maxBatchEntries      = 1000
	maxBatchBytes        = model.MaxCommandBytes / 4 // of the encoded entries, which one command must carry
	maxBatchContentBytes = 4 << 30                   // of the content of its files
)

// noContent is the size of the content in a call that moves none.
const noContent = 0

// busyPause is the wait before a command is repeated that has decided no entry, because a release is being published.
const busyPause = 20 * time.Millisecond

// item is an entry of a batch, in the form in which the cluster gets it.
type item struct {
	*messages.BackupEntry
	records []*messages.BackupFile_Record // the content of a file, which is sent apart from its entry
	// namedByOperator is set if the prefix is exactly this file. With Overwrite, it is then restored even into a
	// directory whose releases hold back other plain files.
	namedByOperator bool
	madePrivate     bool // it has lost its public ACL, because its bucket is one of closedBuckets
	counted         bool // it has its final verdict
}

// restoring is the state of one call of Restore.
type restoring struct {
	*Backup
	Restored
	client     *tiercel.Client
	opt        RestoreOptions
	uploadName string
	foundEntry bool // the backup has an entry within the scope

	batch             []*item
	batchSection      byte // all entries of a batch belong to this section
	batchBytes        uint64
	batchContentBytes uint64

	rules map[string][]*messages.EncodingRule // the encoding rules of the cluster, by tenant
	// foreignPrincipals has the keys of the saved principals that were not restored, because a different principal has
	// their name in the cluster.
	foreignPrincipals map[string]bool
	// closedBuckets has the buckets whose saved settings, which the cluster has not taken, made public ACLs void.
	closedBuckets map[place]bool
	places        map[place]*releasesAt // caches which releases the cluster has in a directory
	newIDs        map[string]string     // with Into: the new ids of the releases, by their saved ids
	blocked       sync.Map              // for each storageClass whose writes the cluster rejects, the error
}

// Restore writes a backup into a running cluster. An entry that cannot be restored is no error: it is counted in
// Failed, and named in a note. After an error, a call with the same options continues the work.
func (b *Backup) Restore(ctx context.Context, client *tiercel.Client, opt RestoreOptions) (Restored, error) {
	// A backup of a prefix also has the settings above it. In a cluster that is in use, those apply to other files too,
	// so they get the treatment of a restore of that prefix.
	intoEmptyCluster := opt.Scope == Scope{} && !opt.Overwrite && !opt.KeepExisting
	if saved := b.Scope().Prefix; !intoEmptyCluster && opt.Into == "" && strings.HasPrefix(saved, opt.Prefix+"/") {
		opt.Prefix = saved
	}
	r := &restoring{
		Backup: b, client: client, opt: opt, uploadName: release.Hash(b.Manifest.Id, opt.Tenant, opt.Prefix, opt.Into),
		foreignPrincipals: map[string]bool{}, newIDs: map[string]string{}, closedBuckets: map[place]bool{},
		rules: map[string][]*messages.EncodingRule{}, places: map[place]*releasesAt{},
	}
	r.Tally.Backup = b.Manifest.Id

	endLease, err := b.lease(ctx) // a lease in the target, which keeps a prune from deleting this backup meanwhile
	if err != nil {
		return r.Restored, err
	}
	defer endLease()
	if err := r.begin(ctx); err != nil {
		return r.Restored, err
	}

	lostLeaves, err := r.restoreEntries(ctx)
	// The operator learns what the backup lacks even if the restore has failed.
	r.Failed += lostLeaves
	const onlyPlain = false // the files of releases count, too
	b.nameUnsaved(opt.Scope, onlyPlain, &r.Tally)
	if err != nil {
		return r.Restored, err
	}
	// An empty scope is probably mistyped, unless its entries may be among those that the backup lacks.
	if !r.foundEntry && r.Failed == 0 {
		return r.Restored, b.errNothing(opt.Scope)
	}
	return r.Restored, nil
}

// begin opens the upload, and does the checks that must precede the first entry.
func (r *restoring) begin(ctx context.Context) error {
	if err := r.openUpload(ctx); err != nil {
		return err
	}
	// The totals and the list of keys describe the whole backup, so they say nothing about a part of it.
	if r.hasFullScope() {
		r.Progress.Found(int64(r.Manifest.Files), int64(r.Manifest.ContentBytes))
		if err := r.warnOfMissingKeys(ctx); err != nil {
			return err
		}
	}
	// If the cluster can have other files, the restore must not mix two releases in one directory. The survey for that
	// has to see the directories before anything is written.
	if r.mayMix() {
		return r.surveyReleases(ctx)
	}
	return nil
}

// warnOfMissingKeys asks whether the cluster has the encryption keys that the backup needs. A missing key does not stop
// the restore, because the entries that do not need it can still be restored.
func (r *restoring) warnOfMissingKeys(ctx context.Context) error {
	keys := &messages.BackupCall_CheckKeys{CheckKeys: &messages.BackupCall_Keys{Keys: r.contents.Keys}}
	_, err := call(ctx, r.client, &messages.BackupCall{Kind: keys}, noContent)
	if missing, ok := errors.AsType[*model.Error](err); ok && missing.Code == model.CodeInvalidArgument {
		r.Note("warning: %s, and repeat the command. Meanwhile, all that needs no such key is restored",
			missing.Message)
		return nil
	}
	return err
}

// restoreEntries restores all entries of the scope, and then ends the upload. After an error the upload stays, so that
// the next run need not send its content again. lostLeaves counts the leaves of the backup that are damaged.
func (r *restoring) restoreEntries(ctx context.Context) (lostLeaves int64, err error) {
	reachedFiles := false
	lostLeaves, err = r.walk(ctx, r.opt.Scope, func(e *messages.BackupEntry) error {
		// beforeFiles cannot run earlier, because releases need the rules and the bindings. The section of files may be
		// empty, so any later section triggers it, too.
		if !reachedFiles && sectionOf(e) >= fileSection {
			reachedFiles = true
			if err := r.beforeFiles(ctx); err != nil {
				return err
			}
		}
		if r.opt.Overwrite && r.restoredEarly(e) {
			return nil // beforeFiles has restored this release and its files
		}
		return r.add(ctx, e)
	})
	if err != nil {
		return lostLeaves, err
	}
	if err := r.flush(ctx); err != nil {
		return lostLeaves, err
	}
	_, err = r.sendStep(ctx, &messages.Restore{Action: messages.Restore_END})
	return lostLeaves, err
}

// sectionOf returns the section of an entry, which is the first byte of its sort key.
func sectionOf(e *messages.BackupEntry) byte { return keyOf(e)[0] }

// beforeFiles does the work for releases that must precede all plain files.
func (r *restoring) beforeFiles(ctx context.Context) error {
	// A branch is read at an address of its directory, and hides any plain file there. A backup from cluster version 30
	// has no binding that reserves the address. The hidden file would be restored first, and take it.
	if err := r.bindBranches(ctx); err != nil {
		return err
	}
	// A directory with another current release gets no plain files. With Overwrite, the saved release is therefore
	// restored and activated first.
	if r.opt.Overwrite {
		return r.switchReleases(ctx)
	}
	return nil
}

// hasFullScope reports whether the restore is limited to no tenant and no prefix.
func (r *restoring) hasFullScope() bool { return r.opt.Scope == Scope{} }

// replacesCluster reports whether the backup takes the place of the cluster's content. The cluster then must have no
// files, unless Overwrite is set.
func (r *restoring) replacesCluster() bool { return r.hasFullScope() && !r.opt.KeepExisting }

// errNothing returns the error for a scope in which the backup has no entry.
func (b *Backup) errNothing(scope Scope) error {
	const maxNamed = 20
	tenants := b.Tenants()
	return model.Errorf(model.CodeNotFound, "", "the backup %s has nothing in %s; its tenants are %s", b.Manifest.Id,
		scope, strings.Join(tenants[:min(maxNamed, len(tenants))], ", "))
}

// sendStep adds the fields that all steps of this restore share to a command, and sends it to the cluster.
func (r *restoring) sendStep(ctx context.Context, step *messages.Restore) (*messages.CommandResult, error) {
	step.Name = r.uploadName
	step.Whole = r.replacesCluster()
	step.Overwrite = r.opt.Overwrite
	step.Prefix = cmp.Or(r.opt.Into, r.opt.Prefix, "/")
	if r.Backup != nil { // ResumeRules has no backup
		step.ClusterVersion = r.contents.ClusterVersion // an older cluster refuses the backup
	}
	kind := &messages.BackupCall_Restore{Restore: step}
	answer, err := call(ctx, r.client, &messages.BackupCall{Kind: kind}, noContent)
	return answer.GetResult(), err
}

// add adapts an entry, which it may change, and appends it to the batch unless it is skipped or needs no batch.
func (r *restoring) add(ctx context.Context, e *messages.BackupEntry) error {
	// namedByOperator and foundEntry need the saved path, which moveInto changes. The walk also passes entries from
	// outside the scope that it needs, such as the rules of a parent directory. They do not show that the scope exists.
	namedByOperator := e.Path == r.opt.Prefix
	if r.opt.has(e.Tenant, e.Path) {
		r.foundEntry = true
	}

	// A batch has only one section, because the later ones depend on the outcome. For example, the credentials below
	// need the verdicts on their principals.
	if section := sectionOf(e); section != r.batchSection || r.batchIsFull() {
		if err := r.flush(ctx); err != nil {
			return err
		}
		r.batchSection = section
	}

	if r.opt.Into != "" {
		if wanted := r.moveInto(e); !wanted {
			return nil
		}
	}
	if e.GetQuota() != nil {
		return r.restoreQuota(ctx, e)
	}
	// Such a rule also covers longer names, such as /logs-legal/ for /logs. The pause of the rules would not.
	if e.GetLifecycle() != nil && e.Path == r.opt.Prefix {
		r.Note("%s is not restored, because it also applies outside of %s", describe(e), model.AsDirectory(e.Path))
		return nil
	}
	// A credential refers to its principal by name. If that name now belongs to a different principal, the credential
	// would get the rights of that one.
	if e.GetAccess() != nil && r.foreignPrincipals[access.OwnerKey(e.GetAccess())] {
		r.Note("%s is not restored, because its principal is not", describe(e))
		return nil
	}

	it := &item{BackupEntry: e, namedByOperator: namedByOperator}
	if e.GetFile() != nil {
		if err := r.addFile(ctx, it); err != nil {
			return err
		}
	}
	r.batch = append(r.batch, it)
	r.batchBytes += uint64(proto.Size(e))
	return nil
}

func (r *restoring) batchIsFull() bool {
	return len(r.batch) == maxBatchEntries || r.batchBytes > maxBatchBytes || r.batchContentBytes > maxBatchContentBytes
}

// addFile decides the final path and the encryption of a file, and counts its size.
func (r *restoring) addFile(ctx context.Context, it *item) error {
	// The cluster accepts only paths within the prefix of the restore, so lost+found is available only without one.
	if model.InRecordsDir(it.Path) && r.opt.Prefix == "" && r.opt.Into == "" {
		r.moveOutOfReserved(it.BackupEntry)
	}
	if row := it.GetFile().Attributes; row.Public && r.closedBuckets[place{it.Tenant, guard.BucketOf(it.Path)}] {
		row.Public = false // nobody could use the ACL in the saved cluster
		it.madePrivate = true
	}
	if err := r.prepare(ctx, it); err != nil { // chooses its encryption by the final path, and sets it.records
		return err
	}
	size := it.GetFile().Attributes.SizeBytes
	r.batchContentBytes += size
	if !r.hasFullScope() { // otherwise begin has reported the total
		r.Progress.Found(1, int64(size))
	}
	return nil
}

// destinationOf returns where a saved path of the scope goes.
func (r *restoring) destinationOf(path string) string {
	if r.opt.Into == "" {
		return path
	}
	return strings.TrimSuffix(r.opt.Into, "/") + strings.TrimPrefix(path, r.opt.Prefix)
}

// moveInto changes an entry so that it is restored below Into, and reports whether it is wanted there. Only files,
// releases and the bindings that MoveBinding keeps are.
func (r *restoring) moveInto(e *messages.BackupEntry) (wanted bool) {
	if e.Path == r.opt.Prefix && r.opt.IntoDirectory {
		e.Path += "/" + path.Base(e.Path) // destinationOf replaces the whole prefix, and leaves this name
	}
	oldPath := e.Path
	e.Path = r.destinationOf(oldPath)

	// Without its binding, the address of a name, tag or branch that has ended would serve plain files.
	if binding := e.GetBinding(); binding != nil {
		return releases.MoveBinding(binding, oldPath, e.Path)
	}
	// The id of a release is a hash that covers its directory and its parent, so it gets a new one. The releases of a
	// directory arrive oldest first, so the new id of a restored parent is known.
	if saved := e.GetRelease(); saved != nil {
		saved.Parent = cmp.Or(r.newIDs[saved.Parent], saved.Parent)
		r.newIDs[saved.Id] = model.CommitID(e.Path, saved.Digest, saved.Parent, saved.Message)
		return true
	}

	file := e.GetFile()
	if file == nil {
		return false
	}
	if file.Release != nil {
		file.Release.Directory = r.destinationOf(file.Release.Directory)
	}
	file.Attributes.Public = false // like a copy, a file at a new path does not inherit the public ACL
	return true
}

// moveOutOfReserved redirects a file from model.RecordsDir to lost+found, as a private file. Tiercel 0.1 has accepted
// files in that directory, but it is reserved, and the cluster would refuse them.
func (r *restoring) moveOutOfReserved(e *messages.BackupEntry) {
	to := model.LostFoundDir + e.Path[1:]
	r.Note("%s goes to %s, because %s is reserved", describe(e), to, model.RecordsDir)
	e.Path = to
	e.GetFile().Attributes.Public = false
}

// restoreQuota sets the saved limits of a tenant. Without Overwrite, a tenant that has limits keeps them. Quotas are
// the last section, because a tenant may have been above its limits, and its files would then be refused.
func (r *restoring) restoreQuota(ctx context.Context, e *messages.BackupEntry) error {
	existing, err := r.client.Quotas(ctx, e.Tenant, "")
	if err != nil {
		return err
	}
	saved := e.GetQuota()

	hasLimit := func(q api.Quota) bool { return q.LimitBytes != nil || q.LimitFiles != nil }
	if i := slices.IndexFunc(existing.Quotas, hasLimit); i >= 0 && !r.opt.Overwrite {
		current := &messages.BackupQuota{Bytes: existing.Quotas[i].LimitBytes, Files: existing.Quotas[i].LimitFiles}
		if !proto.Equal(saved, current) { // equal limits are no conflict; an earlier run may have set them
			r.count(&item{BackupEntry: e}, messages.RestoreVerdict_RESTORE_EXISTS, "")
		}
		return nil
	}

	// The limit may have been lifted on purpose, and would now stop the tenant's writes.
	exceeds := func(q api.Quota) bool {
		return (saved.Bytes != nil && q.UsedBytes > *saved.Bytes) || (saved.Files != nil && q.Files > *saved.Files)
	}
	if !r.replacesCluster() && !r.opt.Overwrite && slices.ContainsFunc(existing.Quotas, exceeds) {
		r.Note("%s is not restored, because the tenant is above it", describe(e))
		return nil
	}

	// Both limits are set. One that the backup lacks is a pointer to nil, which removes the limit in the cluster.
	change := api.QuotaChange{Tenant: e.Tenant, LimitBytes: &saved.Bytes, LimitFiles: &saved.Files}
	if _, err := r.client.ChangeQuota(ctx, change); err != nil {
		r.count(&item{BackupEntry: e}, messages.RestoreVerdict_RESTORE_REFUSED, tiercel.Message(err))
	} else {
		r.noteSetting(e)
	}
	return nil
}

// ResumeRules ends the pauses of lifecycle rules that restores have begun, and returns their number. A restore pauses
// the rules, so that they do not expire the restored files before an operator has looked at them.
func ResumeRules(ctx context.Context, client *tiercel.Client) (uint64, error) {
	r := &restoring{client: client}
	result, err := r.sendStep(ctx, &messages.Restore{Action: messages.Restore_RESUME_RULES})
	return result.GetId(), err // for this action, Id is the count
}
