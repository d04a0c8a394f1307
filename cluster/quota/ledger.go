package quota

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"tiercel/cluster/model"
)

const (
	// Lease is how long a hold lives without renewal: longer than any write waits for its next piece. A write that ends
	// normally releases its hold immediately.
	Lease = 5 * time.Minute
	// MaxHolds limits the number of in-flight writes that hold a reservation.
	MaxHolds = 1 << 17
)

// Key names a write: a gateway's session and its number there. All parts of an upload
// are one write.
type Key struct{ Session, Write uint64 }

// Account is a tenant's limit and usage in the catalog.
type Account struct {
	Limited    bool
	LimitBytes int64
	UsedBytes  int64
}

// minAllowanceBytes lets many clients of a small tenant replace its files concurrently.
const minAllowanceBytes = 16 << 20

// Allowance returns how many bytes a tenant may keep on disk beyond its limit, for each of two causes: writes in flight
// that replace files, and downloads of deleted content. It is enough for all of the tenant's files at once.
func (a Account) Allowance() int64 { return max(a.LimitBytes, a.UsedBytes, minAllowanceBytes) }

// Request is a request to reserve space for a write.
type Request struct {
	Key       Key
	Tenant    string
	Bytes     int64  // charge of its content
	MoreBytes int64  // total growth of the usage; may be 0 or negative
	Upload    uint64 // id of its staged upload, or 0
}

// Ledger tracks reservations. Create it with NewLedger.
type Ledger struct {
	holds     map[Key]hold
	uploads   map[uint64]staged // inherited from an earlier master
	reserved  map[string]int64  // by tenant: the sum of both
	replacing map[string]int64  // by tenant: the sum over holds
}

type hold struct {
	tenant     string
	bytes      int64
	replacing  int64 // bytes of the write that the file at its path pays for
	lastActive time.Time
}

type staged struct {
	tenant string
	bytes  int64
}

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	return &Ledger{
		holds: make(map[Key]hold), uploads: make(map[uint64]staged), reserved: make(map[string]int64),
		replacing: make(map[string]int64),
	}
}

// Inherit reserves the bytes that an upload staged under an earlier master. The next Reserve for the upload replaces
// this reservation.
func (l *Ledger) Inherit(upload uint64, tenant string, bytes int64) {
	l.UploadEnded(upload)
	l.uploads[upload] = staged{tenant, bytes}
	add(l.reserved, tenant, bytes)
}

// Reserve replaces a write's hold with one for its total size, and reports whether there is a hold now. The refusal is
// quota_exceeded with all figures, or overloaded; a write that was refused has no hold.
func (l *Ledger) Reserve(a Account, req Request, now time.Time) (held bool, refusal error) {
	// The request covers the whole write so far. It replaces both an inherited reservation and the previous hold, or
	// the bytes would count twice.
	if req.Upload != 0 {
		l.UploadEnded(req.Upload)
	}
	l.Release(req.Key)
	h := hold{tenant: req.Tenant, bytes: max(req.MoreBytes, 0), lastActive: now}
	// The rest of the content adds no usage once the old file is gone. Until the commit, though, both take space.
	h.replacing = max(req.Bytes-h.bytes, 0)
	if !a.Limited || h.bytes+h.replacing == 0 {
		return false, nil
	}
	reserved := l.reserved[req.Tenant]
	// A write that adds no usage passes even if the tenant is already above its limit.
	if h.bytes > 0 && a.UsedBytes+reserved > a.LimitBytes-h.bytes {
		return false, refuse(a, req, reserved)
	}
	if others := l.replacing[req.Tenant]; h.replacing > 0 && others > a.Allowance()-h.replacing {
		return false, refuseReplacing(a, req, others)
	}
	if len(l.holds) >= MaxHolds {
		return false, model.Errorf(model.CodeOverloaded, "reserve",
			"%d writes of tenants with quotas are in flight; try again", len(l.holds))
	}
	l.holds[req.Key] = h
	add(l.reserved, h.tenant, h.bytes)
	add(l.replacing, h.tenant, h.replacing)
	return true, nil
}

func refuse(a Account, req Request, reserved int64) error {
	return model.Errorf(model.CodeQuotaExceeded, "reserve",
		"tenant %s uses %d of %d bytes, %d more are reserved for writes in flight, and this write needs %d; "+
			"delete files (and their old versions) or have the limit raised",
		req.Tenant, a.UsedBytes, a.LimitBytes, reserved, req.MoreBytes).
		With("tenant", req.Tenant).With("limit_bytes", decimal(a.LimitBytes)).With("used_bytes", decimal(a.UsedBytes)).
		With("reserved_bytes", decimal(reserved)).With("asked_bytes", decimal(req.MoreBytes))
}

func refuseReplacing(a Account, req Request, others int64) error {
	return model.Errorf(model.CodeQuotaExceeded, "reserve",
		"tenant %s has %d bytes in unfinished writes that replace files, its allowance for them is %d, and this write "+
			"needs %d; try again when they have ended", req.Tenant, others, a.Allowance(), req.Bytes).
		With("tenant", req.Tenant).With("limit_bytes", decimal(a.LimitBytes)).With("used_bytes", decimal(a.UsedBytes)).
		With("reserved_bytes", decimal(others)).With("asked_bytes", decimal(req.Bytes))
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// Release ends a write's hold, if it has one. Once a write is committed its bytes are
// in the usage: the hold must end before the usage is looked at again, or they count twice.
func (l *Ledger) Release(key Key) {
	if h, ok := l.holds[key]; ok {
		delete(l.holds, key)
		add(l.reserved, h.tenant, -h.bytes)
		add(l.replacing, h.tenant, -h.replacing)
	}
}

// UploadEnded ends the reservation that Inherit has made for an upload, if there is one.
func (l *Ledger) UploadEnded(upload uint64) {
	if s, ok := l.uploads[upload]; ok {
		delete(l.uploads, upload)
		add(l.reserved, s.tenant, -s.bytes)
	}
}

func add(sums map[string]int64, tenant string, bytes int64) {
	sums[tenant] += bytes
	if sums[tenant] == 0 {
		delete(sums, tenant)
	}
}

// Reserved returns the bytes reserved for a tenant's in-flight writes.
func (l *Ledger) Reserved(tenant string) int64 { return l.reserved[tenant] }

// Expire ends the holds whose lease has run out.
func (l *Ledger) Expire(now time.Time, lease time.Duration) (ended int) {
	return l.drop(func(_ Key, h hold) bool { return now.Sub(h.lastActive) >= lease })
}

// SessionGone ends the holds of a session that has ended.
func (l *Ledger) SessionGone(session uint64) (ended int) {
	return l.drop(func(k Key, _ hold) bool { return k.Session == session })
}

func (l *Ledger) drop(which func(Key, hold) bool) (ended int) {
	before := len(l.holds)
	for key, h := range l.holds { // sums: the order does not matter
		if which(key, h) {
			l.Release(key)
		}
	}
	return before - len(l.holds)
}

// Sessions returns the sessions with holds, ascending.
func (l *Ledger) Sessions() []uint64 {
	found := make(map[uint64]bool)
	for key := range l.holds {
		found[key.Session] = true
	}
	return slices.Sorted(maps.Keys(found))
}

// Uploads returns the inherited uploads that no Reserve has replaced, ascending.
func (l *Ledger) Uploads() []uint64 { return slices.Sorted(maps.Keys(l.uploads)) }
