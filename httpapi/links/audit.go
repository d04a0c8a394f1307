package links

import (
	"fmt"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// Audit records what the calls of a link do in this cluster.
type Audit struct {
	By      backend.Action // names the caller
	Write   func(backend.Action)
	Watched backend.Watched // may be nil
}

// Call records a call: changes of the link, files with a lock or an ACL, and watched files that have arrived. The
// catalog records the changes of releases, and the link service the content that it reads.
func (t Audit) Call(call *messages.LinkCall, answer *messages.LinkAnswer, failed error) {
	t.By.Outcome = backend.Done
	if failed != nil {
		code := render.ClientError(failed).Code
		t.By.Outcome = string(code)
		t.By.Status = render.Statuses[code].Code
		// A failed attempt to change the link is recorded, too.
		t.change(call)
		return
	}
	t.By.Affected = call.Ref.GetTenant()
	t.By.Detail = "link " + parse.Clip(call.Ref.GetName())
	t.change(call)
	// An entry can arrive in three ways: as an offer that is applied without content, as a whole file in a store call,
	// or in parts, which count only when the file is finished. The answer has a result for each entry or piece, in the
	// order of the call.
	verdicts := answer.GetVerdicts()
	results := answer.GetPieces()
	for i, e := range call.GetChange().GetOffer().GetEntries() {
		if i < len(verdicts) && verdicts[i] == byte(messages.LinkVerdict_LINK_DONE) {
			t.received(e)
		}
	}
	for i, p := range call.GetStore().GetPieces() {
		if !p.Part && i < len(results) && results[i].GetError() == "" {
			t.received(p.Entry)
		}
	}
	if e := call.GetFinish(); e != nil {
		t.received(e)
	}
}

// change records a change of this end of the link.
func (t Audit) change(call *messages.LinkCall) {
	a := t.By
	name := call.Ref.GetName()
	switch k := call.GetChange().GetKind().(type) {
	case *messages.ChangeLink_Create:
		name = k.Create.GetScope().GetName()
		a.Detail = "adds the link"
		a.Body = strings.Join(k.Create.GetScope().GetPrefixes(), " ")
	case *messages.ChangeLink_Remove:
		a.Detail = "removes the link"
	case *messages.ChangeLink_Merge:
		a.Detail = "changes the roles or settings of the link"
		a.Body = k.Merge.String()
	default:
		return
	}
	a.Subject = parse.Clip(name)
	t.Write(a)
}

// received records a file, a release or a deletion that has arrived.
func (t Audit) received(e *messages.LinkEntry) {
	a := t.By
	row := e.GetRow()
	a.Subject = e.GetPath()
	// A lock or a public ACL is always recorded. The accesses below are recorded only if an audit rule covers them.
	if row.GetLock() != nil || row.GetPublic() {
		a.Kind = api.AuditRoutine
		a.Body = fmt.Sprintf("public:%t lock:{%v}", row.Public, row.Lock)
		t.Write(a)
	}
	if from := e.GetPending().GetMovedFrom(); from != "" { // a rename takes the content of this cluster's file
		t.access(model.ActionRead|model.ActionDelete, from)
	}
	// An entry without a file or a release is a deletion.
	if e.Present() {
		t.access(model.ActionWrite, a.Subject)
	} else {
		t.access(model.ActionDelete, a.Subject)
	}
}

// access records an action on a path if an audit rule covers it. Rules name the paths that users see, so the stored
// path of a release's file is translated first.
func (t Audit) access(action model.Actions, path string) {
	if place, ok := release.Parse(path); ok {
		path = place.Directory + place.Relative
	}
	use := permit.Use{Tenant: t.By.Affected, Path: path, Actions: action, Allowed: true}
	// It cannot fail without Admit, and the change has been made.
	_, _ = permit.Log{Watched: t.Watched, Write: t.Write}.Issue(use, func() backend.Action { return t.By })
}
