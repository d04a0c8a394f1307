package repository

import (
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/catalog/guard"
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
		if it.GetBucket() != nil {
			r.noteLostRestrictions(it)
		}
	// An old version is skipped if its directory has no versioning in this cluster.
	case messages.RestoreVerdict_RESTORE_UNVERSIONED:
		r.Unversioned++
	case messages.RestoreVerdict_RESTORE_EXISTS:
		switch {
		case isRelease:
			r.Kept++
			r.Note("%s: another release has its name or one of its refs or is the current one, or it has lost its "+
				"keep mark; that was kept. Check with 'tiercel release ls' whether it is back",
				describe(it.BackupEntry))
			return
		case f != nil && f.Attributes.Old():
			r.Kept++
			r.Note("%s is not restored: the file has another history in this cluster; use --into to get it",
				describe(it.BackupEntry))
			return
		case f != nil:
			r.Kept++
		case it.GetSettings() != nil:
			r.Note("warning: some saved settings protect files less than those of this cluster, and are not " +
				"restored; check 'tiercel storage tier' and 'tiercel config'")
			return
		case it.GetBucket() != nil:
			r.noteLostRestrictions(it)
		case it.GetAccess() != nil:
			// If this row is a principal, add skips its credentials.
			r.foreignPrincipals[access.RowKey(it.GetAccess())] = true
		}
		r.Note("%s: the cluster has another one, which was kept", describe(it.BackupEntry))
	case messages.RestoreVerdict_RESTORE_UNCHANGED:
		if f != nil {
			r.Unchanged++
		}
	default:
		r.countRestored(it, v == messages.RestoreVerdict_RESTORE_ADAPTED)
	}
}

// noteLostRestrictions handles a saved bucket whose settings are not restored, although its files will be.
func (r *restoring) noteLostRestrictions(it *item) {
	saved := it.GetBucket()
	name := strings.Trim(it.Path, "/")
	r.closedBuckets[place{it.Tenant, name}] = guard.IgnoresPublicACLs(saved)
	if saved.Policy == "" {
		return
	}
	if p, err := policy.Parse([]byte(saved.Policy), name); err != nil || p.HasDeny() {
		advice := "restore the whole bucket with --overwrite"
		if strings.HasPrefix(r.Backup.Scope().Prefix, it.Path) { // the backup has only a part of the bucket
			advice = "set the saved policy yourself: " + saved.Policy
		}
		r.Note("warning: the saved policy of the bucket %s has a Deny, but its files return under the present "+
			"settings; check those, or %s", name, advice)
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
		if it.madePrivate {
			r.Private++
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
	case adapted && it.GetAccess() != nil:
		r.Note("%s had been deleted, so the sign-ins that an issuer mapped to it stay rejected; to admit them again, "+
			"repeat 'tiercel access issuer set'", describe(it.BackupEntry))
	case adapted && it.GetBucket() != nil:
		r.Note("warning: %s had files already, so it is restored with its public access blocked; check its policy "+
			"and those files before you delete the block", describe(it.BackupEntry))
	// The remaining entry that can be adapted is the cluster's settings.
	case adapted:
		r.Note("warning: this cluster lacks the hosts or the licence for some saved settings; " +
			"check 'tiercel storage tier' and 'tiercel config'")
	case it.GetLifecycle() != nil, it.Protects(), it.GetAccess().GetPrincipal() != nil:
		r.noteSetting(it.BackupEntry)
	}
}

// noteSetting names a rule, a quota or a principal that a partial restore has set. The restore cannot tell whether it
// was lost, or was removed on purpose.
func (r *restoring) noteSetting(e *messages.BackupEntry) {
	if !r.replacesCluster() {
		r.Note("%s is restored; remove it again if you had removed it", describe(e))
	}
}
