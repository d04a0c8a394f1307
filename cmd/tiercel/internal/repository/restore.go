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
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// RestoreOptions say what is restored.
type RestoreOptions struct {
	Scope
	Into          string // replaces the prefix; like it, or "/". Rules and buckets are not restored then
	IntoDirectory bool   // if the prefix is a file, it keeps its name within Into
	Overwrite     bool
	KeepExisting  bool // restores everything into a cluster that has files, as a restore of each part would
}

// Restored is the outcome of a restore.
type Restored struct {
	Tally
	Releases    int64 `json:"releases"`
	Activated   int64 `json:"activated_releases"` // in place of another one
	Credentials int64 `json:"suspended_credentials"`
	Unversioned int64 `json:"skipped_old_versions"` // their directory has no versioning
	Unlocked    int64 `json:"dropped_locks"`        // their directory has no object lock
	Private     int64 `json:"dropped_acls"`         // their bucket forbids public ACLs
	Retained    int64 `json:"added_retentions"`     // their directory had a default retention before the restore
	Paused      bool  `json:"lifecycle_paused"`
}

// Limits of a batch of entries, which one command can carry.
const (
	batchEntries      = 1000
	batchBytes        = model.MaxCommandBytes / 4
	batchContentBytes = 4 << 30
	busyPause         = 20 * time.Millisecond
)

// item is an entry as the cluster gets it, and the records of its file.
type item struct {
	*messages.BackupEntry
	records []*messages.BackupFile_Record
	named   bool // the scope is exactly this file
	counted bool // it has its final verdict
}

// restoring is the state of Restore.
type restoring struct {
	*Backup
	Restored
	client *tiercel.Client
	o      RestoreOptions
	name   string // of the upload; a repeated command finds it again
	seen   bool   // the scope has an entry

	batch          []*item
	section        byte
	bytes, content uint64 // of the batch

	rules      map[string][]*messages.EncodingRule // of the cluster, by tenant
	otherOwner map[string]bool                     // principals whose name another one has now
	places     map[place]*releasesAt
	newIDs     map[string]string // with Into: of the releases, by their old ids
	blocked    sync.Map          // for each storageClass that the cluster does not take, the error
}

// Restore writes a backup into a running cluster. Entries that fail are named and counted, and are no error. After an
// error, the same call continues.
func (b *Backup) Restore(ctx context.Context, client *tiercel.Client, o RestoreOptions) (Restored, error) {
	r := &restoring{
		Backup: b, client: client, o: o, name: release.Hash(b.Manifest.Id, o.Tenant, o.Prefix, o.Into),
		otherOwner: map[string]bool{}, newIDs: map[string]string{}, rules: map[string][]*messages.EncodingRule{},
		places: map[place]*releasesAt{},
	}
	r.Tally.Backup = b.Manifest.Id
	endLease, err := b.lease(ctx)
	if err != nil {
		return r.Restored, err
	}
	defer endLease()
	if err := r.begin(ctx); err != nil {
		return r.Restored, err
	}
	prepared := false
	lost, err := b.walk(ctx, o.Scope, func(e *messages.BackupEntry) error {
		if !prepared && keyOf(e)[0] >= fileSection { // after the rules and the bindings, which releases need
			prepared = true
			if err := r.beforeFiles(ctx); err != nil {
				return err
			}
		}
		if o.Overwrite && r.restoredEarly(e) {
			return nil
		}
		return r.add(ctx, e)
	})
	if err == nil {
		err = r.flush(ctx)
	}
	if err == nil {
		_, err = r.step(ctx, &messages.Restore{Action: messages.Restore_END})
	}
	r.Failed += lost
	b.nameUnsaved(o.Scope, false, &r.Tally)
	if err == nil && !r.seen && r.Failed == 0 {
		err = b.errNothing(o.Scope)
	}
	return r.Restored, err
}

func (r *restoring) begin(ctx context.Context) error {
	if err := r.openUpload(ctx); err != nil {
		return err
	}
	if r.o.Scope == (Scope{}) {
		r.Progress.Found(int64(r.Manifest.Files), int64(r.Manifest.ContentBytes))
		keys := &messages.BackupCall_CheckKeys{CheckKeys: &messages.BackupCall_Keys{Keys: r.contents.Keys}}
		_, err := call(ctx, r.client, &messages.BackupCall{Kind: keys}, 0)
		if lacks, ok := errors.AsType[*model.Error](err); ok && lacks.Code == model.CodeInvalidArgument {
			r.Note("warning: %s, and repeat the command. Meanwhile, all that needs no such key is restored",
				lacks.Message)
		} else if err != nil {
			return err
		}
	}
	if !r.mayMix() {
		return nil
	}
	return r.surveyReleases(ctx)
}

// beforeFiles does the work for releases that must precede all plain files.
func (r *restoring) beforeFiles(ctx context.Context) error {
	if err := r.bindBranches(ctx); err != nil || !r.o.Overwrite {
		return err
	}
	return r.switchReleases(ctx)
}

// whole reports whether the backup takes the place of the cluster's content, which must be empty or overwritten.
func (r *restoring) whole() bool { return r.o.Scope == Scope{} && !r.o.KeepExisting }

func (b *Backup) errNothing(scope Scope) error {
	return model.Errorf(model.CodeNotFound, "", "the backup %s has nothing in %s; its tenants are %s", b.Manifest.Id,
		scope, strings.Join(b.Tenants()[:min(20, len(b.Tenants()))], ", "))
}

func (r *restoring) step(ctx context.Context, m *messages.Restore) (*messages.CommandResult, error) {
	m.Name, m.Whole, m.Overwrite = r.name, r.whole(), r.o.Overwrite
	if r.Backup != nil {
		m.ClusterVersion = r.contents.ClusterVersion
	}
	m.Prefix = cmp.Or(r.o.Into, r.o.Prefix, "/")
	answer, err := call(ctx, r.client, &messages.BackupCall{Kind: &messages.BackupCall_Restore{Restore: m}}, 0)
	return answer.GetResult(), err
}

// add appends an entry to the batch. A batch has one section, because later ones depend on the outcome.
func (r *restoring) add(ctx context.Context, e *messages.BackupEntry) error {
	named := e.Path == r.o.Prefix
	r.seen = r.seen || r.o.has(e.Tenant, e.Path)
	if section := keyOf(e)[0]; section != r.section || len(r.batch) == batchEntries || r.bytes > batchBytes ||
		r.content > batchContentBytes {
		if err := r.flush(ctx); err != nil {
			return err
		}
		r.section = section
	}
	switch {
	case r.o.Into != "" && !r.rename(e):
		return nil
	case e.GetQuota() != nil:
		return r.restoreQuota(ctx, e)
	case e.GetAccess() != nil && r.otherOwner[access.OwnerKey(e.GetAccess())]: // it would get that one's rights
		r.Note("%s is not restored, because its principal is not", describe(e))
		return nil
	}
	if e.GetFile() != nil && model.InRecordsDir(e.Path) && r.o.Prefix == "" && r.o.Into == "" {
		r.moveOutOfReserved(e)
	}
	it := &item{BackupEntry: e, named: named}
	if f := e.GetFile(); f != nil {
		if err := r.prepare(ctx, it); err != nil {
			return err
		}
		r.content += f.Attributes.SizeBytes
		if r.o.Scope != (Scope{}) {
			r.Progress.Found(1, int64(f.Attributes.SizeBytes))
		}
	}
	r.batch, r.bytes = append(r.batch, it), r.bytes+uint64(proto.Size(e))
	return nil
}

// destinationOf returns where a saved path of the scope goes.
func (r *restoring) destinationOf(path string) string {
	if r.o.Into == "" {
		return path
	}
	return strings.TrimSuffix(r.o.Into, "/") + strings.TrimPrefix(path, r.o.Prefix)
}

// rename moves a file, a release or a binding below Into, and reports false for any other entry. An id covers the
// directory and the parent, so the releases get new ones. The bindings keep ended refs from serving plain files.
func (r *restoring) rename(e *messages.BackupEntry) bool {
	if e.Path == r.o.Prefix && r.o.IntoDirectory {
		e.Path += "/" + path.Base(e.Path)
	}
	old := e.Path
	e.Path = r.destinationOf(old)
	if b := e.GetBinding(); b != nil {
		return releases.MoveBinding(b, old, e.Path)
	}
	if saved := e.GetRelease(); saved != nil {
		saved.Parent = cmp.Or(r.newIDs[saved.Parent], saved.Parent)
		r.newIDs[saved.Id] = model.CommitID(e.Path, saved.Digest, saved.Parent, saved.Message)
		return true
	}
	f := e.GetFile()
	if f.GetRelease() != nil {
		f.Release.Directory = r.destinationOf(f.Release.Directory)
	}
	if f != nil {
		f.Attributes.Public = false // as for a copy
	}
	return f != nil
}

// moveOutOfReserved finds a place for a file that release 0.1 has let into the reserved directory.
func (r *restoring) moveOutOfReserved(e *messages.BackupEntry) {
	to := model.LostFoundDir + e.Path[1:]
	r.Note("%s goes to %s, because %s is reserved", describe(e), to, model.RecordsDir)
	e.Path, e.GetFile().Attributes.Public = to, false
}

// restoreQuota sets the limits of a tenant that has none. They come last, because a tenant may have been above them.
func (r *restoring) restoreQuota(ctx context.Context, e *messages.BackupEntry) error {
	have, err := r.client.Quotas(ctx, e.Tenant, "")
	limited := func(q api.Quota) bool { return q.LimitBytes != nil || q.LimitFiles != nil }
	if err != nil {
		return err
	}
	saved := e.GetQuota()
	if i := slices.IndexFunc(have.Quotas, limited); i >= 0 && !r.o.Overwrite {
		if q := have.Quotas[i]; !proto.Equal(saved, &messages.BackupQuota{Bytes: q.LimitBytes, Files: q.LimitFiles}) {
			r.count(&item{BackupEntry: e}, messages.RestoreVerdict_RESTORE_EXISTS, "")
		}
		return nil
	}
	change := api.QuotaChange{Tenant: e.Tenant, LimitBytes: &saved.Bytes, LimitFiles: &saved.Files}
	if _, err := r.client.ChangeQuota(ctx, change); err != nil {
		r.count(&item{BackupEntry: e}, messages.RestoreVerdict_RESTORE_REFUSED, tiercel.Message(err))
	}
	return nil
}

// ResumeRules lets lifecycle rules act on restored data, and returns the number of pauses that it has ended.
func ResumeRules(ctx context.Context, client *tiercel.Client) (uint64, error) {
	res, err := (&restoring{client: client}).step(ctx, &messages.Restore{Action: messages.Restore_RESUME_RULES})
	return res.GetId(), err
}
