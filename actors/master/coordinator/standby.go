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
	waitsNot    waits = iota
	waitsIfHere       // if the standby is in contact
	waitsAlways
)

// waitsFor returns how a command of a gateway waits. An acknowledged write of tier 1 must survive a take-over by the
// standby, so it always waits. So does a publish or a move out of a staging area. Deletes, other moves and version
// changes proceed without the standby if it is offline. Writes of tier 2 and 3 do not wait.
func waitsFor(cmd *messages.Command, tiers []*messages.TierRow) waits {
	// If a take-over undid a publish or a move out of a staging area, the files would expire with that area. An area in
	// a directory of any tier can have files of tier 1. The mirror can fetch its files again.
	from := cmp.Or(cmd.GetMoveFile().GetFrom(), cmd.GetMoveDirectory().GetFrom())
	if m := cmd.GetChangeRelease(); m.GetAction() == messages.ChangeRelease_PUBLISH {
		from = m.From
	}
	exempt := cmd.GetChangeRelease().GetByMirror() && tier.NewTable(tiers).For(from) != model.TierCritical
	if model.StagingOf(from) != "" && !exempt || confirmsCritical(cmd, tiers) {
		return waitsAlways
	}
	var file *messages.FileAttributes
	switch k := cmd.GetKind().(type) {
	case *messages.Command_PutFile:
		file = k.PutFile.GetFile()
	case *messages.Command_CommitUpload:
		file = k.CommitUpload.GetFile()
	case *messages.Command_ComposeFile:
		file = k.ComposeFile.GetFile()
	case *messages.Command_ChangeVersion, *messages.Command_SetVersioning, *messages.Command_ChangeLink,
		*messages.Command_ChangeBucket, *messages.Command_ChangeMultipart, *messages.Command_ChangeKey,
		*messages.Command_SetLifecycle, *messages.Command_DeleteFile, *messages.Command_MoveFile,
		*messages.Command_MoveDirectory, *messages.Command_ChangeRelease, *messages.Command_SetEncoding,
		*messages.Command_ChangeAccess, *messages.Command_Restore:
		return waitsIfHere
	}
	if model.Tier(file.GetTier()) == model.TierCritical {
		return waitsAlways
	}
	return waitsNot
}

// confirmsCritical reports whether the success of a command tells its sender that earlier writes of tier 1 are done.
func confirmsCritical(cmd *messages.Command, tiers []*messages.TierRow) bool {
	if b := cmd.GetBarrier(); b != nil {
		return cmp.Or(model.Tier(b.Tier), tier.NewTable(tiers).For(b.Path)) == model.TierCritical
	}
	// The other cluster never offers an entry again once this one has it.
	critical := func(e *messages.LinkEntry) bool {
		return model.Tier(e.GetRow().GetTier()) == model.TierCritical ||
			e.GetRelease() != nil && tier.NewTable(tiers).For(e.Path) == model.TierCritical
	}
	return cmd.GetRestore().GetAction() == messages.Restore_END ||
		slices.ContainsFunc(cmd.GetChangeLink().GetOffer().GetEntries(), critical)
}

// mustWait reports whether an outcome has to wait for the standby. Until the log has answered whether there is a
// standby, it assumes one.
func (c *Coordinator) mustWait(p *pending, o *messages.CommitOutcome) bool {
	if p.waits == waitsNot || o.Dropped || o.Result.GetCode() != "" {
		return false
	}
	s := c.standby
	switch {
	case s == nil:
		return true
	case !s.Standing || o.Index <= s.Match:
		return false
	}
	return p.waits == waitsAlways || s.InContact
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
	return s == nil || c.newest == 0 || s.Standing && (!s.InContact || s.Match < c.newest)
}
