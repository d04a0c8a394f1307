package releases

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/uploads"
	"tiercel/messages"
	"tiercel/store/kv"
)

// State adds releases to the files.
type State struct {
	uploads.State
	Linker   Linker
	observed observed // empty between entries
}

// Linker is what links add to an activation.
type Linker interface {
	// AdmitActivation sets the kind of a client's activation, or rejects it in the target of a link.
	AdmitActivation(*activation) *messages.CommandResult
	// LinkPass returns the pass SURVEY, RESCUE or FORGET, or COUNT of a publish in place.
	LinkPass(core.Entry, *activation) Pass
	// PlanPath is called by the checks for each path of the directory. It reports whether the path will change.
	PlanPath(*activation, *PlannedFile) bool
	// CommitActivation is called before the first visible change. It is the last call that can reject an activation.
	CommitActivation(core.Entry, *activation) *messages.CommandResult
	// ReplacePath changes one path of a linked directory.
	ReplacePath(core.Entry, *activation, PlannedFile)
	// ChangePath makes a change that travels on its own if the path is linked.
	ChangePath(e core.Entry, tenant, path string, change func())
	// FinishActivation is called after the last pass in a linked directory.
	FinishActivation(core.Entry, *activation)
	// NoteEditedRecord is called when a client has changed the record of an existing release.
	NoteEditedRecord(e core.Entry, tenant string, r *messages.Release)
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State { return State{State: uploads.New(ix)} }
