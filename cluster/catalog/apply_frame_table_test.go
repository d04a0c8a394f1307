package catalog_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/release"
	"tiercel/messages"
)

// frames says what each accepted command may change, in addition to frame.anyEntry. A field that is not listed must
// stay as it is. "+" allows adding the row, "-" removing it, and "*" any change. messages/rows.proto has the keys.
var frames = map[string]func(*frame){
	// Files and uploads.
	"put_file": frameFor(func(f *frame, m *messages.PutFile) {
		content := &messages.FileRow{Extents: m.Extents}
		if m.Shares != nil {
			content = f.tree(m.File.Tenant).version(m.Shares.Path, m.Shares.VersionId)
		}
		f.write(m.File, content)
		if m.FoundCopyOf != nil {
			f.moveReferences(m.FoundCopyOf, "")
		}
		f.mayIf(m.FoundFor != nil, "t/"+m.File.Tenant, "used_when_limited_bytes file_limit.files_when_set")
	}),
	"commit_upload": frameFor(func(f *frame, m *messages.CommitUpload) {
		f.write(m.File, &messages.FileRow{Manifest: m.Upload})
		f.may("u/"+hex16(m.Upload), "-")
	}),
	"compose_file": frameFor((*frame).compose),
	"delete_file":  frameFor(func(f *frame, m *messages.DeleteFile) { f.tree(m.Tenant).delete(m.Path) }),
	"move_file":    frameFor(func(f *frame, m *messages.MoveFile) { f.tree(m.Tenant).move(m.From, m.To) }),
	"move_directory": frameFor(func(f *frame, m *messages.MoveDirectory) {
		t := f.tree(m.Tenant)
		for name := range t.below(m.From) {
			t.move(m.From+name, m.To+name)
		}
		t.endStaging(m.From)
	}),
	"stage_extents": frameFor(func(f *frame, m *messages.StageExtents) {
		id := hex16(cmp.Or(m.Upload, f.index))
		f.may("u/"+id, "+ extents size_bytes")
		f.mayBelow("m/"+id, "+ extents.+")
	}),
	"abort_upload": frameFor(func(f *frame, m *messages.AbortUpload) {
		for id, u := range rowsBefore[*messages.UploadRow](f, "u/") {
			named := id == hex16(m.Upload) || (m.Upload == 0 && u.Begun == m.Begun)
			f.mayIf(named && u.Session == f.cmd.Session, "u/"+id, "-")
		}
	}),
	"change_bucket": treeFrame(tree.changeBucket),
	"set_xet_entry": treeFrame(tree.setXetEntry),
	"ack_audit":     frameFor((*frame).ackAudit),
	"barrier":       func(*frame) {},
	"open_session":  frameFor((*frame).openSession),

	"change_webhooks": frameFor((*frame).changeWebhooks),

	"change_multipart/BEGIN":        treeFrame(tree.changeMultipart),
	"change_multipart/LEASE":        treeFrame(tree.changeMultipart),
	"change_multipart/ABORT":        treeFrame(tree.changeMultipart),
	"change_multipart/REMOVE_PARTS": treeFrame(tree.changeMultipart),
	"change_multipart/SHARE_PART":   treeFrame(tree.changeMultipart),
	"change_multipart/ASSEMBLE":     treeFrame(tree.changeMultipart),

	// Versions and lifecycle rules.
	"set_versioning":        treeFrame(tree.setVersioning),
	"change_version/DELETE": treeFrame(tree.deleteVersion),
	"change_version/RESTORE": treeFrame(func(t tree, m *messages.ChangeVersion) {
		t.restore(m.Path, m.VersionId)
	}),
	"change_version/ROLL_BACK": treeFrame(func(t tree, m *messages.ChangeVersion) {
		for _, step := range m.Steps {
			if step.VersionId == 0 {
				t.delete(step.Path)
			} else {
				t.restore(step.Path, step.VersionId)
			}
		}
	}),
	"change_version/SET_META": treeFrame(func(t tree, m *messages.ChangeVersion) {
		t.amend(m.Path, m.VersionId, "charged_meta_bytes meta."+fieldKey(m.MetaName))
	}),
	"change_version/SET_ACL": treeFrame(func(t tree, m *messages.ChangeVersion) {
		t.amend(m.Path, m.VersionId, "public")
	}),
	"change_version/SET_LOCK": treeFrame(func(t tree, m *messages.ChangeVersion) {
		if m.SetRetention {
			t.amend(m.Path, m.VersionId, "lock.mode lock.until_unix_ms lock.ends_ms")
		}
		if m.Lock != nil && m.Lock.LegalHold != nil {
			t.amend(m.Path, m.VersionId, "lock.legal_hold lock.hold_by_admin")
		}
	}),
	"set_lifecycle": treeFrame(func(t tree, m *messages.SetLifecycle) {
		t.may(t.key("o/", m.Prefix), "*")
		t.may("c", "rules_edited_at")
		if m.Below {
			t.mayBelow(t.key("o/", m.Prefix), "*")
		}
	}),
	"set_encoding": treeFrame(func(t tree, m *messages.SetEncoding) {
		t.may("C/"+m.Tenant, "*")
		t.may("c", "rules_edited_at")
	}),
	"set_feed": frameFor((*frame).setFeed),
	"expire":   (*frame).expire,
	"evict":    frameFor((*frame).evict),

	// Releases.
	"change_release/PUBLISH": treeFrame(tree.publish),
	"change_release/ACTIVATE": treeFrame(func(t tree, m *messages.ChangeRelease) {
		r := t.res.Release
		t.activate(r, release.FilesDir(r.Directory, r.Key))
		t.changeTags(m, m.Tags...)
		record := t.recordKey(r.Directory, r.Name)
		editor := rowBefore[*messages.ReleaseRow](t.frame, record).GetRelease().GetEditorUndeletable()
		t.mayIf(int(editor) != len(m.Undeletable), record, "release.editor_undeletable version")
	}),
	"change_release/DELETE":        releaseFrame(tree.deleteRelease),
	"change_release/SET_KEEP":      releaseFrame(func(t tree, r *messages.Release) { t.editRecord(r, "release.keep") }),
	"change_release/LEASE":         releaseFrame(tree.changeLease),
	"change_release/END_LEASE":     releaseFrame(tree.changeLease),
	"change_release/TAG":           treeFrame(tree.changeTag),
	"change_release/HASH":          treeFrame(tree.hashFiles),
	"change_release/UNTAG":         treeFrame(tree.changeTag),
	"change_release/REQUEST_IMAGE": treeFrame(tree.requestImage),
	"change_release/RECORD_IMAGE":  treeFrame(tree.recordImage),
	"change_release/STAGE": treeFrame(func(t tree, _ *messages.ChangeRelease) {
		t.may(t.key("S/", t.res.Details["path"]), "+ active_ms")
	}),
	"change_release/DISCARD": treeFrame(func(t tree, m *messages.ChangeRelease) {
		t.endStaging(m.From)
	}),

	// Links.
	"change_link/create": frameFor(func(f *frame, m *messages.ChangeLink) {
		scope := m.GetCreate().Scope
		f.may("l/"+scope.Name, "+")
		f.may(f.tree(scope.Tenant).bindingKey("/", "/linked"), "+")
		if old := rowBefore[*messages.LinkRow](f, "l/"+scope.Name); old != nil && f.res.Created {
			f.link(old).remove("*")
		}
	}),
	"change_link/remove": linkFrame(func(l linked, _ *messages.ChangeLink) { l.remove("- removing_until_ms") }),
	"change_link/dial":   linkFrame(func(l linked, _ *messages.ChangeLink) { l.may(l.name, "dial") }),
	"change_link/merge": linkFrame(func(l linked, m *messages.ChangeLink) {
		l.mayIf(m.GetMerge().GetRole() != nil, l.name, "terms.role")
		l.mayIf(m.GetMerge().GetSettings() != nil, l.name, "terms.settings")
		l.dropIncomplete()
	}),
	"change_link/report": linkFrame(func(l linked, m *messages.ChangeLink) {
		l.may(l.name, "verified_origin received_until_unix_ms")
		l.mayIf(m.GetReport().GetWalk() != nil, l.name, "report.walk")
		l.mayIf(m.GetReport().GetError() != "", l.name, "report.error")
		if m.GetReport().GetPeer() != nil {
			l.may(l.name, "report.peer report.walk report.at_unix_ms report.error missing", walkRequest)
			l.mayBelow(l.root+"w", "- value")
			l.dropIncomplete()
		}
	}),
	"change_link/offer":   linkFrame(linked.offer),
	"change_link/enqueue": linkFrame(linked.enqueue),
	"change_link/ack":     linkFrame(linked.ack),

	// Tenants.
	"set_quota":      tenantFrame("limited limit_bytes used_when_limited_bytes"),
	"remove_quota":   tenantFrame("limited limit_bytes used_when_limited_bytes"),
	"set_file_limit": tenantFrame("file_limit"),

	// Volumes.
	"create_volume": func(f *frame) {
		f.may(volumeKey(f.cluster().NextVolume), "+")
		f.may("c", "next_volume next_replica_gen")
	},
	"seal_volume": frameFor(func(f *frame, m *messages.SealVolume) {
		if f.volume(m.Volume).State == messages.VolumeState_OPEN {
			f.may(volumeKey(m.Volume), "state sealed_end sealed_unix_ms digest members.*.verified")
			for _, fenced := range m.Fenced {
				f.may(volumeKey(m.Volume), memberFields(fenced.Disk, "fenced fenced_end"))
			}
			f.dropLeftMembers(f.volume(m.Volume))
		}
	}),
	"reopen_volume": frameFor(func(f *frame, m *messages.ReopenVolume) {
		short := m.RecoveredEnd < f.volume(m.Volume).CommittedEnd
		f.mayIf(!short, volumeKey(m.Volume), "generation generation_start")
		f.mayIf(short, volumeKey(m.Volume), "state sealed_end sealed_unix_ms lost.+ members.*.verified")
	}),
	"truncate_volume": frameFor(func(f *frame, m *messages.TruncateVolume) {
		coded := f.volume(m.Volume).Scheme().Coded()
		f.mayIf(!coded, volumeKey(m.Volume), "sealed_end digest lost.+")
		f.mayIf(m.Outdated, volumeKey(m.Volume), memberFields("*", "verified fenced job"))
		f.mayIf(!coded, volumeKey(m.Volume), memberFields(m.Disk, "fenced fenced_end"))
		f.mayIf(coded, volumeKey(m.Volume), "sealed_end digest members.*.verified members.*.job")
	}),
	"extend_volume": frameFor(func(f *frame, m *messages.ExtendVolume) {
		f.may(volumeKey(m.Volume), "sealed_end digest lost", memberFields("*", "verified fenced fenced_end job"),
			memberFields(m.Disk, "*"))
		f.mayIf(f.volume(m.Volume).MemberOn(m.Disk) == nil, "c", "next_replica_gen")
	}),
	"retire_volume": volumeFrame("state retired_at merging"),
	"mark_scanned":  volumeFrame("unscanned"),
	"drop_volume": frameFor(func(f *frame, m *messages.DropVolume) {
		f.may(volumeKey(m.Volume), "-")
		f.may("q/"+hex16(m.Volume), "+ value")
	}),
	"verify_member": frameFor(func(f *frame, m *messages.VerifyMember) {
		f.may(volumeKey(m.Volume), memberFields(m.Disk, "verified damaged"))
		f.mayIf(len(f.volume(m.Volume).Digest) == 0, volumeKey(m.Volume), "digest")
		f.may(volumeKey(m.Volume), "lost.*.- lost.*.from")
	}),
	"mark_damaged": frameFor(func(f *frame, m *messages.MarkDamaged) {
		f.may(volumeKey(m.Volume), memberFields(m.Disk, "verified damaged damaged_at"))
	}),
	"change_members": frameFor(func(f *frame, m *messages.ChangeMembers) {
		f.may(volumeKey(m.Volume), "shares_hosts")
		for _, node := range m.Add {
			f.may(volumeKey(m.Volume), memberFields(node, "+"))
			f.may("c", "next_replica_gen")
		}
		for _, removed := range m.Remove {
			f.may(volumeKey(m.Volume), memberFields(removed.Disk, "-"))
			for _, other := range f.volume(m.Volume).Members {
				f.mayIf(other.Job == m.Job && other.Verified, volumeKey(m.Volume), memberFields(other.Disk, "job"))
			}
		}
	}),
	"move_record": frameFor((*frame).moveRecord),

	// Rewrites.
	"replace_record": frameFor(func(f *frame, m *messages.ReplaceRecord) {
		f.moveReferences(m.From, " body_bytes encoding")
	}),
	"mark_encrypted": frameFor(func(f *frame, m *messages.MarkEncrypted) {
		for name, change := range f.changes {
			row, _ := change.before.(*messages.FileRow)
			f.mayIf(row.GetVersion() == m.Version && strings.HasPrefix(name, m.Row), name, "encryption")
		}
		f.mayBelow("d/", "*") // a stored row is scheduled again
		f.mayBelow("k/", "*")
	}),

	// Workers and jobs.
	"register_worker": frameFor(func(f *frame, m *messages.RegisterWorker) {
		f.may("w/"+m.Node, "+ address http name disk_type dc dc_asked rack host version max_cluster_version",
			"hostname incarnation changed_at metadata_only")
		f.mayIf(m.Worker.MetadataOnly, "w/"+m.Node, "disks")
		f.mayIf(m.Worker.RaftId != 0, "w/"+m.Node, "raft_id")
		f.may("c", "license.peak_workers")
		f.relabel()
		if rowsBefore[*messages.WorkerRow](f, "w/")[m.Predecessor] != nil {
			f.leave(m.Predecessor)
		} else if m.Predecessor != "" {
			f.may("w/"+m.Predecessor, "+")
		}
	}),
	"change_worker_state": frameFor(func(f *frame, m *messages.ChangeWorkerState) { f.transit(m.Node, m.To) }),
	"remove_worker": frameFor(func(f *frame, m *messages.RemoveWorker) {
		if m.Disk == "" {
			f.leave(m.Node)
			return
		}
		f.may("w/"+m.Node, "disks")
		f.dropMembers(func(disk string) bool { return disk == m.Disk })
	}),
	"change_disks": frameFor(func(f *frame, m *messages.ChangeDisks) { f.may("w/"+m.Node, "disks") }),
	"set_draining": frameFor(func(f *frame, m *messages.SetDraining) {
		f.drain(m.Node, m.Disk != "")
		for _, job := range rowsBefore[*messages.JobRow](f, "b/") {
			if !m.Draining && job.Kind == messages.JobKind_DRAIN && job.Subject == max(m.Node, m.Disk) {
				f.changeJob(job.Id, messages.JobState_CANCELLED)
			}
		}
	}),
	"create_job": frameFor(func(f *frame, m *messages.CreateJob) {
		f.may("b/"+hex16(f.index), "+")
		if m.Kind == messages.JobKind_DRAIN {
			f.drain(m.Subject, m.OneDisk)
		}
		for id, job := range rowsBefore[*messages.JobRow](f, "b/") {
			same := job.Active() && job.Kind == m.Kind && job.Subject == m.Subject && job.Tier == m.Tier
			f.mayIf(same && m.Kind == messages.JobKind_REWRITE, "b/"+id, "restarts changed_unix_ms")
			f.mayIf(same && m.BytesPerSecond != 0, "b/"+id, "bytes_per_second changed_unix_ms")
		}
	}),
	"update_job": frameFor(func(f *frame, m *messages.UpdateJob) {
		f.may("b/"+hex16(m.Id), "owner_generation owner_term changed_unix_ms blockers quarantined walk",
			"total_bytes done_bytes partial_bytes total_items done_items")
	}),
	"change_job_state": frameFor(func(f *frame, m *messages.ChangeJobState) { f.changeJob(m.Id, m.To) }),

	// The cluster.
	"bootstrap":        clusterFrame("+"),
	"check_state_hash": clusterFrame(""),
	"change_key":       clusterFrame("keys"),
	"change_access":    frameFor((*frame).changeAccess),
	"keep_master":      clusterFrame("kept_master"),
	"raise_version":    clusterFrame("cluster_version finalized_at"),
	"set_maintenance":  clusterFrame("maintenance"),
	"set_storm_brake":  clusterFrame("brake"),
	"set_tier":         frameFor(func(f *frame, m *messages.SetTier) { f.may("c", "tiers."+fieldKey(m.Tier.Tier)) }),
	"set_settings": func(f *frame) {
		f.may("c", "settings")
		f.may("z/f/", "+ value")
		f.may("z/U/", "+ value")
		f.may("z/S/", "+ value")
	},
	"set_license": func(f *frame) { f.changeLicense("license") },
	"note_license_time": func(f *frame) {
		f.changeLicense("license.expired license.seen_unix_ms license.leapt_from_unix_ms license.leapt_to_unix_ms")
	},
	"set_pin": frameFor(func(f *frame, m *messages.SetPin) {
		f.mayIf(m.Release, "c", "expired_snapshot", elementFields("pins", m.Id, "-"))
		f.mayIf(m.Saved != nil, "c", "last_backup keys.*.saved_in")
		f.mayIf(m.Snapshot != 0, "c", elementFields("pins", m.Id, "snapshot"))
		f.may("c", elementFields("pins", cmp.Or(m.Id, f.index), "+ expires_at_ms until_unix_ms"))
	}),
	"master_started": frameFor(func(f *frame, m *messages.MasterStarted) {
		f.may("c", "term master master_since_unix_ms term_starts.+", skippedVolumes, skippedReplicas)
		// The oldest are dropped.
		f.mayIf(len(f.cluster().TermStarts) == 64, "c", "term_starts never_given skipped_volumes")
		f.mayIf(f.cluster().KeptMaster != m.Node, "c", "kept_master")
		f.unfinishedPins("expires_at_ms until_unix_ms")
	}),
	"raise_generation": frameFor(func(f *frame, m *messages.RaiseGeneration) {
		f.may("c", "generation fork")
		f.suspendAccess()
		f.awaitScan()
		for node, w := range rowsBefore[*messages.WorkerRow](f, "w/") {
			if w.Superseded || (node != m.Node && slices.Contains(m.Superseded, w.RaftId)) {
				f.leave(node)
			}
		}
	}),

	// Restores.
	"restore/BEGIN":        frameFor((*frame).restoreStep),
	"restore/COMPARE":      frameFor((*frame).restoreStep),
	"restore/FIND":         frameFor((*frame).restoreStep),
	"restore/APPEND":       frameFor((*frame).restoreStep),
	"restore/HASH":         frameFor((*frame).restoreStep),
	"restore/INSTALL":      frameFor((*frame).restoreStep),
	"restore/END":          frameFor((*frame).restoreStep),
	"restore/RESUME_RULES": frameFor((*frame).restoreStep),

	// Recovery.
	"recover_catalog": frameFor(func(f *frame, m *messages.RecoverCatalog) {
		f.may("c", "generation fork brake")
		f.suspendAccess()
		f.unfinishedPins("snapshot volumes_below expires_at_ms until_unix_ms")
		f.may("w/"+m.Founder, "+")
		f.mayBelow("w/", "raft_id address changed_at max_cluster_version")
		f.awaitScan()
	}),
	"adopt_copy": frameFor(func(f *frame, m *messages.AdoptCopy) {
		f.may(volumeKey(m.Volume), "generation", memberFields(m.Disk, "*"))
		f.may("c", skippedReplicas)
		for _, former := range f.volume(m.Volume).GetMembers() {
			f.mayIf(former.ReplicaGen == m.ReplicaGen, volumeKey(m.Volume), memberFields(former.Disk, "-"))
		}
	}),
	"adopt_volume": frameFor(func(f *frame, m *messages.AdoptVolume) {
		f.may(volumeKey(m.Volume), "+", memberFields(m.Copies[0].Disk, "*"))
		f.mayIf(m.Volume >= f.cluster().NextVolume, "c", skippedVolumes)
		f.mayIf(m.Copies[0].ReplicaGen >= f.cluster().NextReplicaGen, "c", skippedReplicas)
		for _, former := range f.volume(m.Volume).GetMembers() {
			f.mayIf(former.ReplicaGen == m.Copies[0].ReplicaGen, volumeKey(m.Volume), memberFields(former.Disk, "-"))
		}
		if v := f.volume(m.Volume); m.End > v.GetSealedEnd() || m.Generation > v.GetGeneration() {
			f.may(volumeKey(m.Volume), "generation sealed_end digest unscanned", memberFields("*", "verified fenced"))
			f.mayIf(v.Scheme().Coded(), volumeKey(m.Volume), memberFields("*", "job unreported"))
			f.mayIf(v.GetState() == messages.VolumeState_RETIRING, volumeKey(m.Volume), "state retired_at merging")
			for _, member := range v.GetMembers() {
				f.mayIf(member.Verified, volumeKey(m.Volume), memberFields(member.Disk, "job"))
			}
		}
	}),
}

// Fields that change together.
const (
	skippedReplicas = "next_replica_gen never_given.+ never_given.*.below"
	skippedVolumes  = "next_volume skipped_volumes.+"
	walkRequest     = "terms.settings.compares"
	linkDates       = "latest_unix_ms misdated_before misdated_files"
	clockReading    = "version_clock.span version_clock.era_starts"
	ownCharge       = "charged_bytes charged_meta_bytes"
	sharedCharge    = "shared_charge " + ownCharge
)

func TestFrame_EveryCommandHasOne(t *testing.T) {
	assert.ElementsMatch(t, allKinds(new(messages.Command).ProtoReflect().Descriptor()),
		slices.Collect(maps.Keys(frames)))
}

// frameFor passes the message of the command's kind to allow.
func frameFor[M any](allow func(*frame, M)) func(*frame) {
	return func(f *frame) {
		cmd := f.cmd.ProtoReflect()
		allow(f, cmd.Get(cmd.WhichOneof(cmd.Descriptor().Oneofs().ByName("kind"))).Message().Interface().(M))
	}
}

func clusterFrame(fields string) func(*frame) { return func(f *frame) { f.may("c", fields) } }

func volumeFrame(fields string) func(*frame) {
	return frameFor(func(f *frame, m interface{ GetVolume() uint64 }) { f.may(volumeKey(m.GetVolume()), fields) })
}

func tenantFrame(fields string) func(*frame) {
	return frameFor(func(f *frame, m interface{ GetTenant() string }) { f.may("t/"+m.GetTenant(), fields) })
}

func treeFrame[M interface{ GetTenant() string }](allow func(tree, M)) func(*frame) {
	return frameFor(func(f *frame, m M) { allow(f.tree(m.GetTenant()), m) })
}

func releaseFrame(allow func(tree, *messages.Release)) func(*frame) {
	return treeFrame(func(t tree, m *messages.ChangeRelease) {
		if r := t.release(m.Directory, cmp.Or(t.res.Release.GetKey(), t.tagged(m.Directory, m.Name))); r != nil {
			allow(t, r)
		}
	})
}

func linkFrame(allow func(linked, *messages.ChangeLink)) func(*frame) {
	return frameFor(func(f *frame, m *messages.ChangeLink) {
		allow(f.link(rowBefore[*messages.LinkRow](f, "l/"+m.Ref.Name)), m)
	})
}
