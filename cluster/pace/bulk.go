package pace

import (
	"maps"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// The work of a command is the number of rows that the catalog has counted for it. A slow processor applies a row in
// about 10 µs, and no other command is applied meanwhile.
const (
	// freeRows is the work up to which a bulk command causes no pause.
	freeRows = 100
	// The first shortRows rows of a command cost shortRowPause each, about as long as they take to apply. So a series
	// of small commands gets about half of the log's time.
	shortRows, shortRowPause = 500, 10 * time.Microsecond
	// longRowPause is the cost of each further row. So long entries get at most a tenth.
	longRowPause = 100 * time.Microsecond
	// longBurst is the debt for long entries that causes no pause. It covers the first entries of eight publishes.
	longBurst = 16 * time.Second
	// maxBulkPause limits the pause of a tenant that has used many nodes concurrently.
	maxBulkPause = time.Minute
	// activeFor is how long a tenant's write causes pauses for other tenants.
	activeFor = time.Minute
	// fewParts is the number of parts up to which composing a file is not a bulk command.
	fewParts = 100
)

// Classify returns the tenant whose files a command changes, or "". It also reports whether that is a bulk command: one
// whose work grows with the size of a directory or an upload, and which can be repeated without new writes.
func Classify(cmd *messages.Command) (tenant string, bulk bool) {
	switch k := cmd.GetKind().(type) {
	case *messages.Command_PutFile:
		return k.PutFile.GetFile().GetTenant(), false
	case *messages.Command_CommitUpload:
		return k.CommitUpload.GetFile().GetTenant(), false
	case *messages.Command_DeleteFile:
		return k.DeleteFile.GetTenant(), false
	case *messages.Command_MoveFile:
		return k.MoveFile.GetTenant(), false
	case *messages.Command_MoveDirectory:
		return k.MoveDirectory.GetTenant(), true
	case *messages.Command_ComposeFile:
		return k.ComposeFile.GetFile().GetTenant(), len(k.ComposeFile.GetParts()) > fewParts
	case *messages.Command_ChangeMultipart:
		return k.ChangeMultipart.GetTenant(), k.ChangeMultipart.GetAction() == messages.ChangeMultipart_ASSEMBLE
	case *messages.Command_ChangeVersion:
		return k.ChangeVersion.GetTenant(), k.ChangeVersion.GetAction() == messages.ChangeVersion_ROLL_BACK
	// All restores share one account, that of the tenant which holds their content while they run.
	case *messages.Command_Restore:
		return messages.RestoreTenant, true
	case *messages.Command_ChangeRelease:
		switch k.ChangeRelease.GetAction() {
		case messages.ChangeRelease_LEASE, messages.ChangeRelease_END_LEASE, messages.ChangeRelease_STAGE,
			messages.ChangeRelease_REQUEST_IMAGE, messages.ChangeRelease_RECORD_IMAGE:
			return k.ChangeRelease.GetTenant(), false
		}
		return k.ChangeRelease.GetTenant(), true
	}
	return "", false
}

// Bulk limits the share of the log's time that a tenant's bulk commands take while other tenants write. The zero value
// is ready for use.
type Bulk struct {
	paidAt map[string]debt // by tenant
	// last is the newest write, and other the newest of a different tenant. These two suffice to tell whether any other
	// tenant has written within activeFor.
	last, other activity
}

// debt has the times at which a tenant has paid for its short rows, and for all its rows.
type debt struct{ short, all time.Time }

type activity struct {
	tenant string
	until  time.Time
}

// Applied records a command, and returns how long its sender must wait before the tenant's next bulk command. The
// pauses of a tenant add up, so its share does not grow with the number of senders.
func (b *Bulk) Applied(now time.Time, tenant string, bulk bool, rows uint64) time.Duration {
	if tenant == "" || tenant == model.SystemTenant {
		return 0
	}
	if tenant != b.last.tenant {
		b.other = b.last
	}
	b.last = activity{tenant, now.Add(activeFor)}
	// The last term means that no other tenant has written lately, so a pause would help nobody.
	if !bulk || rows <= freeRows || !now.Before(b.other.until) {
		return 0
	}
	// A debt is stored as the time at which it is paid. Idle time earns no credit.
	add := func(paidAt time.Time, cost, limit time.Duration) time.Time {
		return now.Add(min(max(paidAt.Sub(now), 0)+cost, limit))
	}
	d := b.paidAt[tenant]
	short := min(rows, shortRows)
	cost := time.Duration(short) * shortRowPause
	d.short = add(d.short, cost, maxBulkPause)
	d.all = add(d.all, cost+time.Duration(rows-short)*longRowPause, maxBulkPause+longBurst)
	if b.paidAt == nil {
		b.paidAt = map[string]debt{}
	}
	b.paidAt[tenant] = d
	// The cost of short rows is always due, and that of long ones only beyond longBurst.
	return max(d.short.Sub(now), d.all.Sub(now)-longBurst)
}

// Prune forgets the tenants that have no debt.
func (b *Bulk) Prune(now time.Time) {
	maps.DeleteFunc(b.paidAt, func(_ string, d debt) bool { return d.all.Before(now) })
}
