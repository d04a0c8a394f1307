package repository

import (
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// count records the final verdict on an item.
func (r *restoring) count(it *item, v messages.RestoreVerdict, why string) {
	it.counted = true
	f := it.GetFile()
	isRelease := it.GetRelease() != nil
	if f != nil {
		r.Progress.Done()
	}
	switch v {
	case messages.RestoreVerdict_RESTORE_REFUSED:
		r.Failed++
		// Users cannot store files in model.RecordsDir, but an old backup can have some. This matches such a file,
		// whether or not moveOutOfReserved has redirected it to lost+found.
		if model.InRecordsDir("/" + strings.TrimPrefix(strings.TrimPrefix(it.Path, model.LostFoundDir), "/")) {
			why += "; to get it, name its directory with --prefix and another place with --into"
		}
		r.Note("%s is not restored: %s", describe(it.BackupEntry), why)
	// An old version is skipped if its directory has no versioning in this cluster.
	case messages.RestoreVerdict_RESTORE_UNVERSIONED:
		r.Unversioned++
	case messages.RestoreVerdict_RESTORE_EXISTS:
		what := "the cluster has another one"
		switch {
		case isRelease:
			r.Kept++
			what = "it has lost its keep mark, or another release has its name or one of its refs, " +
				"or is the current one"
		case f != nil:
			r.Kept++
		case it.GetSettings() != nil:
			r.Note("warning: some saved settings protect files less than those of this cluster, and are not " +
				"restored; check 'tiercel storage tier' and 'tiercel config'")
			return
		case it.GetAccess() != nil:
			// If this row is a principal, add skips its credentials.
			r.foreignPrincipals[access.RowKey(it.GetAccess())] = true
		}
		r.Note("%s: %s, which was kept", describe(it.BackupEntry), what)
	case messages.RestoreVerdict_RESTORE_UNCHANGED:
		if f != nil {
			r.Unchanged++
		}
	default:
		r.countRestored(it, v == messages.RestoreVerdict_RESTORE_ADAPTED)
	}
}

// countRestored counts an item that was written. adapted means that the cluster has accepted it only with a change: a
// file without its lock, a release without its activation, or a bucket or the settings as the notes below say.
func (r *restoring) countRestored(it *item, adapted bool) {
	switch f := it.GetFile(); {
	case f != nil:
		r.Files++
		r.Bytes += int64(f.Attributes.SizeBytes)
		if adapted {
			r.Unlocked++
		}
	case it.GetRelease() != nil:
		r.Releases++
		if adapted {
			r.Note("%s was the current one; in a linked directory, only 'tiercel release activate' can make it so",
				describe(it.BackupEntry))
		}
	// Tokens, S3 keys and issuers are restored as suspended, because they may have been revoked since the backup.
	case it.GetAccess() != nil && access.Suspendable(access.KindOf(it.GetAccess())):
		r.Credentials++
	case adapted && it.GetBucket() != nil:
		r.Note("warning: %s had files already, so it is restored with its public access blocked; check its policy "+
			"and those files before you delete the block", describe(it.BackupEntry))
	// The remaining entry that can be adapted is the cluster's settings.
	case adapted:
		r.Note("warning: this cluster lacks the hosts or the licence for some saved settings; " +
			"check 'tiercel storage tier' and 'tiercel config'")
	}
}
