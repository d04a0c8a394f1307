package catalog

import (
	"reflect"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/restore"
	"tiercel/cluster/model"
	"tiercel/messages"
)

type (
	command = messages.Command
	result  = messages.CommandResult
)

// newRules returns the dispatch table. A new command needs a row here.
func (c *Catalog) newRules() rules {
	s := &c.state
	all := rules{}
	all.add(anyNode,
		on((*command).GetOpenSession, s.OpenSession),
		on((*command).GetPutFile, s.PutFileOrPart),
		on((*command).GetCommitUpload, s.CommitUpload),
		on((*command).GetDeleteFile, s.DeleteFile),
		on((*command).GetMoveFile, s.MoveFile),
		on((*command).GetComposeFile, s.ComposeFile),
		on((*command).GetChangeBucket, s.ChangeBucket),
		on((*command).GetChangeMultipart, s.ChangeMultipart),
		on((*command).GetSetXetEntry, s.SetXetEntry),
		on((*command).GetChangeVersion, s.ChangeVersion),
		on((*command).GetChangeRelease, s.ChangeRelease),
		on((*command).GetMoveDirectory, s.MoveDirectory),
		on((*command).GetStageExtents, s.StageExtents),
		on((*command).GetChangeKey, s.ChangeKey),
		on((*command).GetChangeAccess, s.Access().Change),
		on((*command).GetReplaceRecord, anyEntry(s.ReplaceRecord)),
		on((*command).GetMarkEncrypted, anyEntry(s.MarkEncrypted)),
		on((*command).GetAbortUpload, s.AbortUpload),
		on((*command).GetSetVersioning, s.SetVersioning),
		on((*command).GetSetLifecycle, s.SetLifecycle),
		on((*command).GetSetEncoding, s.SetEncoding),
		on((*command).GetSetFeed, s.SetFeed),
		on((*command).GetChangeWebhooks, s.ChangeWebhooks),
		on((*command).GetChangeLink, s.ChangeLink),
		on((*command).GetAckAudit, anyEntry(s.AckAudit)),
		on((*command).GetBarrier, func(core.Entry, *messages.Barrier) *result { return &result{} }),
		on((*command).GetRestore, restore.State{State: s, SetSettings: c.setSettings, SetTier: c.setTier}.Apply),
	)
	all.add(masterOnly,
		on((*command).GetBootstrap, c.bootstrap),
		on((*command).GetExpire, s.Expire),
		on((*command).GetCreateVolume, s.CreateVolume),
		on((*command).GetSealVolume, s.SealVolume),
		on((*command).GetReopenVolume, s.ReopenVolume),
		on((*command).GetTruncateVolume, s.TruncateVolume),
		on((*command).GetExtendVolume, s.ExtendVolume),
		on((*command).GetRegisterWorker, s.RegisterWorker),
		on((*command).GetChangeWorkerState, s.ChangeWorkerState),
		on((*command).GetChangeDisks, s.ChangeDisks),
		on((*command).GetRemoveWorker, s.RemoveWorker),
		on((*command).GetVerifyMember, s.VerifyMember),
		on((*command).GetSetStormBrake, s.SetStormBrake),
		on((*command).GetRaiseGeneration, c.takeOver),
		on((*command).GetChangeMembers, anyEntry(s.ChangeMembers)),
		on((*command).GetMarkDamaged, s.MarkDamaged),
		on((*command).GetCreateJob, s.CreateJob),
		on((*command).GetUpdateJob, s.UpdateJob),
		on((*command).GetChangeJobState, s.ChangeJobState),
		on((*command).GetSetMaintenance, s.SetMaintenance),
		on((*command).GetSetDraining, s.SetDraining),
		on((*command).GetSetSettings, c.setSettings),
		on((*command).GetSetTier, c.setTier),
		on((*command).GetMasterStarted, c.masterStarted),
		on((*command).GetCheckStateHash, c.checkStateHash),
		on((*command).GetRetireVolume, s.RetireVolume),
		on((*command).GetMoveRecord, anyEntry(s.MoveRecord)),
		on((*command).GetDropVolume, anyEntry(s.DropVolume)),
		on((*command).GetEvict, s.Evict),
		on((*command).GetSetPin, s.SetPin),
		on((*command).GetKeepMaster, c.keepMaster),
		on((*command).GetRaiseVersion, c.raiseVersion),
		on((*command).GetSetQuota, s.SetQuota),
		on((*command).GetRemoveQuota, s.RemoveQuota),
		on((*command).GetSetFileLimit, s.SetFileLimit),
		on((*command).GetSetLicense, c.setLicense),
		on((*command).GetNoteLicenseTime, c.noteLicenseTime),
		on((*command).GetRecoverCatalog, c.recoverCatalog),
		on((*command).GetAdoptCopy, anyEntry(s.AdoptCopy)),
		on((*command).GetAdoptVolume, s.AdoptVolume),
		on((*command).GetMarkScanned, anyEntry(s.MarkScanned)),
	)
	return all
}

// proposer says which nodes may have a command logged.
type proposer int

const (
	masterOnly proposer = iota
	anyNode
)

// rule applies one kind of command.
type rule struct {
	kind     protoreflect.MessageDescriptor
	apply    func(core.Entry) *result
	proposer proposer
}

// rules has the rule for each type of Command.Kind. That type is much cheaper to find than the field of the oneof.
type rules map[reflect.Type]rule

func (all rules) add(by proposer, added ...rule) {
	for _, r := range added {
		r.proposer = by
		all[kindTypes()[r.kind]] = r
	}
}

// kindTypes returns, for each kind of message, the type that Command.Kind has when it holds one. It is computed once,
// because Verify builds two catalogs in each call.
var kindTypes = sync.OnceValue(func() map[protoreflect.MessageDescriptor]reflect.Type {
	all := map[protoreflect.MessageDescriptor]reflect.Type{}
	cmd := new(command)
	fields := cmd.ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range fields.Len() {
		// Mutable allocates the field, which sets cmd.Kind to its wrapper type.
		cmd.ProtoReflect().Mutable(fields.Get(i))
		all[fields.Get(i).Message()] = reflect.TypeOf(cmd.Kind)
	}
	return all
})

// find returns the rule for a command, and whether there is one.
func (all rules) find(cmd *command) (rule, bool) {
	r, found := all[reflect.TypeOf(cmd.GetKind())]
	return r, found
}

// on returns the rule that calls apply with the message that get takes from a command. get(nil) returns a nil message,
// which still has its descriptor.
func on[M proto.Message](get func(*command) M, apply func(core.Entry, M) *result) rule {
	return rule{
		kind:  get(nil).ProtoReflect().Descriptor(),
		apply: func(e core.Entry) *result { return apply(e, get(e.Cmd)) },
	}
}

// anyEntry adapts a rule that needs neither the index nor the time of its entry.
func anyEntry[M any](apply func(M) *result) func(core.Entry, M) *result {
	return func(_ core.Entry, m M) *result { return apply(m) }
}

// dispatch calls the rule for the command's kind.
func (c *Catalog) dispatch(e core.Entry) *result {
	r, found := c.rules.find(e.Cmd)
	if !found {
		c.state.Halt(model.CodeInternal,
			"entry %d holds a command of kind %T that has no rule here; upgrade this node", e.Index, e.Cmd.Kind)
		return nil
	}
	if _, first := e.Cmd.Kind.(*messages.Command_Bootstrap); !first && c.state.ClusterRow == nil {
		return refusal.New("not_bootstrapped")
	}
	// The disks have no room for metadata. The master has emptied this PutFile to keep its attributes out of the log,
	// so it cannot be applied. Other commands with NoRoom are refused only if they would raise the usage.
	if e.Cmd.NoRoom && e.Cmd.GetPutFile() != nil {
		return refusal.New("no_room")
	}
	c.noteClock(e)
	res := c.state.ApplyAudited(e, r.apply)
	if res != nil {
		// Results carry log indexes, but after a restore the version of a file is its log index plus this offset.
		res.VersionOffset = c.state.ClusterRow.GetVersionOffset()
	}
	return res
}

// knownRules is never applied. It only says which commands exist, and who may propose them.
var knownRules = new(Catalog).newRules()

// Proposer reports whether the catalog has a rule for the kind of a command, and whether only the master may propose
// it, because it records a decision of the master.
func Proposer(cmd *messages.Command) (known, onlyMaster bool) {
	r, known := knownRules.find(cmd)
	return known, r.proposer == masterOnly
}
