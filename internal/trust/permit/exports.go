package permit

import (
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// exportInterval is how long one record stands for the reads of a backup.
const exportInterval = time.Minute

// Prefix is a watched prefix of a tenant.
type Prefix struct{ Tenant, Path string }

// Exports records the reads of backups. A backup names content by its place in a volume, so any of its calls may read
// any file. The zero value is ready, and safe for concurrent use.
type Exports struct {
	mu       sync.Mutex
	since    time.Time
	recorded map[export]bool // since then
}

type export struct {
	Prefix
	principal, credential, identity string
}

// Record records a read of each watched prefix, once a minute for each credential. caller.At is the current time.
func (x *Exports) Record(log Log, watched []Prefix, caller api.AuditRecord) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	// With Abs, a clock that was set back also begins a new interval, instead of suppressing records.
	if x.recorded == nil || caller.At.Sub(x.since).Abs() >= exportInterval {
		x.since = caller.At
		x.recorded = map[export]bool{}
	}
	for _, prefix := range watched {
		key := export{prefix, caller.Principal, caller.Name, caller.Identity}
		if x.recorded[key] {
			continue
		}
		caller.Affected = prefix.Tenant
		use := Use{Tenant: prefix.Tenant, Path: prefix.Path, Actions: model.ActionRead, Allowed: true}
		if _, err := log.Issue(use, func() api.AuditRecord { return caller }); err != nil {
			return err
		}
		x.recorded[key] = true
	}
	return nil
}
