package coordinator

import (
	"cmp"
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// waits says whether the answer to a command waits for the standby's log.
type waits uint8

const (
	waitsNot        waits = iota
	waitsIfHere           // if the standby is in contact
	waitsIfRepeated       // like waitsIfHere, but always if it creates nothing because it was done before
	waitsAlways
)

// waitsFor returns how the answer to a command waits. What is acknowledged must survive a takeover by the standby, so a
// command always waits unless it is listed here.
func waitsFor(cmd *messages.Command, tiers []*messages.TierRow) waits {
	if leavesStaging(cmd, tiers) || confirmsCritical(cmd, tiers) {
		return waitsAlways
	}
	if m := cmd.GetChangeRelease(); m.GetAction() == messages.ChangeRelease_PUBLISH && !m.ByMirror {
		return waitsIfRepeated // the earlier one may have come from a staging area
	}
	switch k := cmd.GetKind().(type) {
	case *messages.Command_PutFile:
		return waitsForFile(k.PutFile.GetFile())
	case *messages.Command_CommitUpload:
		return waitsForFile(k.CommitUpload.GetFile())
	case *messages.Command_ComposeFile:
		return waitsForFile(k.ComposeFile.GetFile())

	// If a takeover undoes one of these, no content is lost. So they proceed while the standby is offline.
	case *messages.Command_ChangeVersion, *messages.Command_SetVersioning, *messages.Command_ChangeLink,
		*messages.Command_ChangeBucket, *messages.Command_ChangeMultipart, *messages.Command_ChangeKey,
		*messages.Command_SetLifecycle, *messages.Command_DeleteFile, *messages.Command_MoveFile,
		*messages.Command_MoveDirectory, *messages.Command_ChangeRelease, *messages.Command_SetEncoding,
		*messages.Command_ChangeAccess, *messages.Command_Restore, *messages.Command_SetQuota,
		*messages.Command_RemoveQuota, *messages.Command_SetFileLimit, *messages.Command_RaiseVersion,
		*messages.Command_SetFeed:
		return waitsIfHere
	// If a takeover undoes the progress of a webhook, its changes are only sent again.
	case *messages.Command_ChangeWebhooks:
		if k.ChangeWebhooks.GetAck() != nil {
			return waitsNot
		}
		return waitsIfHere

	// These are preparations and housekeeping, which can be repeated, and barriers of tiers 2 and 3. A later command
	// that waits also waits for them, because the standby stores entries in order.
	case *messages.Command_Barrier, *messages.Command_OpenSession, *messages.Command_StageExtents,
		*messages.Command_AbortUpload, *messages.Command_SetXetEntry, *messages.Command_SetPin,
		*messages.Command_AckAudit, *messages.Command_Expire, *messages.Command_Evict,
		*messages.Command_MarkEncrypted, *messages.Command_CheckStateHash, *messages.Command_NoteLicenseTime:
		return waitsNot

	// The master needs these to start, and to write and repair without the standby. A volume is dropped only
	// when the standby knows why; see tooSoon.
	case *messages.Command_Bootstrap, *messages.Command_MasterStarted, *messages.Command_RaiseGeneration,
		*messages.Command_RecoverCatalog, *messages.Command_CreateVolume, *messages.Command_SealVolume,
		*messages.Command_ReopenVolume, *messages.Command_RetireVolume, *messages.Command_DropVolume,
		*messages.Command_TruncateVolume, *messages.Command_ExtendVolume, *messages.Command_AdoptCopy,
		*messages.Command_AdoptVolume, *messages.Command_MarkScanned, *messages.Command_VerifyMember,
		*messages.Command_ChangeMembers, *messages.Command_MarkDamaged, *messages.Command_MoveRecord,
		*messages.Command_ReplaceRecord, *messages.Command_CreateJob, *messages.Command_UpdateJob,
		*messages.Command_ChangeJobState:
		return waitsNot

	// These are needed to replace or give up a standby that is in contact but stores nothing.
	case *messages.Command_RegisterWorker, *messages.Command_ChangeWorkerState, *messages.Command_ChangeDisks,
		*messages.Command_RemoveWorker, *messages.Command_SetDraining, *messages.Command_SetMaintenance,
		*messages.Command_SetStormBrake, *messages.Command_KeepMaster, *messages.Command_SetTier,
		*messages.Command_SetSettings, *messages.Command_SetLicense:
		return waitsNot
	}
	return waitsAlways
}

// waitsForFile returns how a write waits. Tiers 2 and 3 do not promise to survive a takeover.
func waitsForFile(file *messages.FileAttributes) waits {
	if model.Tier(file.GetTier()) == model.TierCritical {
		return waitsAlways
	}
	return waitsNot
}

// leavesStaging reports whether a command takes files out of a staging area, and cannot be repeated from elsewhere.
func leavesStaging(cmd *messages.Command, tiers []*messages.TierRow) bool {
	// If a take-over undid a publish or a move out of a staging area, the files would expire with that area. An area in
	// a directory of any tier can have files of tier 1. The mirror can fetch its files again.
	from := cmp.Or(cmd.GetMoveFile().GetFrom(), cmd.GetMoveDirectory().GetFrom())
	if m := cmd.GetChangeRelease(); m.GetAction() == messages.ChangeRelease_PUBLISH {
		from = m.From
	}
	exempt := cmd.GetChangeRelease().GetByMirror() && tier.NewTable(tiers).For(from) != model.TierCritical
	return model.StagingOf(from) != "" && !exempt
}

// confirmsCritical reports whether the success of a command tells its sender that earlier writes of tier 1 are done.
func confirmsCritical(cmd *messages.Command, tiers []*messages.TierRow) bool {
	if b := cmd.GetBarrier(); b != nil {
		return cmp.Or(model.Tier(b.Tier), tier.NewTable(tiers).For(b.Path)) == model.TierCritical
	}
	// The other cluster never offers an entry again once this one has it.
	critical := func(e *messages.LinkEntry) bool {
		return model.Tier(e.GetRow().GetTier()) == model.TierCritical ||
			(e.GetRelease() != nil && tier.NewTable(tiers).For(e.Path) == model.TierCritical)
	}
	// The last step of a restore confirms all that the restore has written.
	return cmd.GetRestore().GetAction() == messages.Restore_END ||
		slices.ContainsFunc(cmd.GetChangeLink().GetOffer().GetEntries(), critical)
}

// mustWait reports whether an outcome has to wait for the standby. Until the log has answered whether there is a
// standby, it assumes one.
func (c *Coordinator) mustWait(p *pending, o *messages.CommitOutcome) bool {
	// A command that was dropped or refused promises nothing that a takeover could undo.
	if p.waits == waitsNot || o.Dropped || o.Result.GetCode() != "" {
		return false
	}
	s := c.standby
	switch {
	case s == nil:
		return true
	// There is no standby, or it has stored the entry.
	case !s.Standing || o.Index <= s.Match:
		return false
	}
	return p.waits == waitsAlways || s.InContact || (p.waits == waitsIfRepeated && !o.Result.GetCreated())
}

// onStandby delivers the outcomes that no longer have to wait.
func (c *Coordinator) onStandby(ctx *runtime.Context, m *messages.StandbyMatch) {
	c.standby = m
	held := c.held
	c.held = nil
	c.deliver(ctx, held)
}

// tooSoon reports whether a volume cannot be dropped yet, because the standby's log lacks the deletes that made it
// empty. After a take-over the catalog would still refer to the volume, whose copies would be gone.
func (c *Coordinator) tooSoon(cmd *messages.Command) bool {
	if cmd.GetDropVolume() == nil {
		return false
	}
	s := c.standby
	// The drop also waits while it is not known yet whether there is a standby, or how far the log is applied.
	return s == nil || c.applied == 0 || (s.Standing && (!s.InContact || s.Match < c.applied))
}
