package barrier

import (
	"context"
	"sync"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Tracker records what one request has read and committed. It is safe for concurrent use.
type Tracker struct {
	mu            sync.Mutex
	tenant        string // of the last row that was found
	foundRelease  bool
	foundFile     bool   // of tier 1
	newestFound   uint64 // the highest version of those files
	committed     bool
	newestWritten uint64 // the highest version of the request's commits
}

type key struct{}

// Attach returns a context whose calls of the edge are recorded in t.
func (t *Tracker) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, t)
}

// Needed reports whether the request may report a write as done for which it has not waited. tenant is for the Barrier.
//
// A request that has committed a change has waited as that kind of change must. That covers all that it has read
// before, because the standby stores entries in order. It does not cover a newer file.
func (t *Tracker) Needed() (tenant string, needed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.committed {
		return t.tenant, t.foundFile && t.newestFound > t.newestWritten
	}
	return t.tenant, t.foundFile || t.foundRelease
}

// Record notes the reply to a request of the gateway in the context's Tracker, if it has one.
func Record(ctx context.Context, request, reply proto.Message) {
	t, tracked := ctx.Value(key{}).(*Tracker)
	if !tracked {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch r := reply.(type) {
	case *messages.StatReply:
		t.noteFile(request, r.GetRow())
	case *messages.ListReply:
		for _, f := range r.Files {
			t.noteFile(request, f.Row)
		}
	case *messages.QueryReply:
		if r.Release != nil || len(r.Releases.GetReleases()) > 0 { // a publish waits in a directory of any tier
			t.foundRelease = true
			t.tenant = tenantOf(request)
		}
	case *messages.PutReply:
		t.noteCommit(request, r.Error, r.Row.GetVersion())
	case *messages.MutationReply:
		t.noteCommit(request, r.Error, r.Result.GetVersion())
	}
}

func (t *Tracker) noteFile(request proto.Message, row *messages.FileRow) {
	// Only the writes of tier 1 wait for the standby, so a file of another tier needs no Barrier.
	if model.Tier(row.GetTier()) == model.TierCritical {
		t.foundFile = true
		t.tenant = tenantOf(request)
		t.newestFound = max(t.newestFound, row.Version)
	}
}

func (t *Tracker) noteCommit(request proto.Message, failure *messages.Error, version uint64) {
	if failure == nil && isChange(request) {
		t.committed = true
		t.newestWritten = max(t.newestWritten, version)
	}
}

func tenantOf(request proto.Message) string {
	if r, ok := request.(interface{ GetTenant() string }); ok {
		return r.GetTenant()
	}
	return ""
}

// isChange reports whether a request is a change that a client asks for, and not a preparation or a cleanup. One that
// is not listed costs at most a Barrier.
func isChange(request proto.Message) bool {
	switch m := request.(type) {
	case *messages.Put:
		return !isStaged(m.File)
	case *messages.FinishUpload:
		return !isStaged(m.File)
	case *messages.Compose:
		return !isStaged(m.Compose.GetFile())
	case *messages.Delete, *messages.Move:
		return true
	// This message carries many kinds of commands. Those that only prepare or lease a release are not changes, nor is
	// an entry of the Xet index. For any other kind, GetRelease is nil and the default applies.
	case *messages.EditVersions:
		switch m.GetRelease().GetAction() {
		case messages.ChangeRelease_STAGE, messages.ChangeRelease_DISCARD, messages.ChangeRelease_HASH,
			messages.ChangeRelease_LEASE, messages.ChangeRelease_END_LEASE,
			messages.ChangeRelease_REQUEST_IMAGE, messages.ChangeRelease_RECORD_IMAGE:
			return false
		default:
			return m.GetXetEntry() == nil
		}
	}
	return false
}

// isStaged reports whether a file is in a staging area. Such a write only prepares a release.
func isStaged(file *messages.FileAttributes) bool { return model.StagingOf(file.GetPath()) != "" }
