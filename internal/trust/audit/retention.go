package audit

import (
	"cmp"
	"math/bits"
	"regexp"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// class is the first part of a file's name.
type class string

const (
	changes   class = "audit"
	excess    class = "excess" // changes beyond the allowance
	routine   class = "routine"
	data      class = "data"
	watched   class = "watched" // data access of tenants that a rule of the operator covers
	failed    class = "failed"  // refusals of known callers
	strangers class = "refused" // and of unknown ones
)

// classes has the kind of each class, and the size of its series in MiB.
var classes = map[class]struct {
	kind             string
	operator, tenant int64
}{
	changes:   {api.AuditChange, 128, 16},
	excess:    {api.AuditChange, 32, 16},
	routine:   {api.AuditRoutine, 32, 16},
	data:      {api.AuditData, 64, 64},
	watched:   {api.AuditData, 0, 64},
	failed:    {api.AuditRefusal, 32, 16},
	strangers: {api.AuditRefusal, 32, 0},
}

const (
	seriesFiles = 8 // the current file and the rotated ones
	// fullShares is how many tenants have series of the full size. The size halves whenever their number doubles.
	fullShares = 8
)

// key names a series. Its owner is a tenant, or "" for the operator.
type key struct {
	class class
	owner string
}

func (k key) fileName() string {
	if k.owner == "" {
		return string(k.class) + ".log"
	}
	return string(k.class) + "-" + k.owner + ".log"
}

var fileForm = regexp.MustCompile(`^([a-z]+)(?:-([a-z0-9_-]+))?\.log(?:\.\d)?$`)

// keyOfFile returns the series to which a file belongs.
func keyOfFile(name string) (k key, ok bool) {
	if m := fileForm.FindStringSubmatch(name); m != nil {
		k = key{class(m[1]), m[2]}
	}
	_, ok = classes[k.class]
	return k, ok
}

// size returns the bytes that a series may take while that many tenants have one of its class. It does not depend on
// how much they write. Tests use a unit below 1 MiB.
func (k key) size(tenants int, unit int64) int64 {
	if k.owner == "" {
		return classes[k.class].operator * unit
	}
	halvings := bits.Len(uint(max(tenants-1, 0) / fullShares))
	return max(classes[k.class].tenant*unit>>halvings, unit/4)
}

// ownerOf returns whose room a record takes: that of its author, or of the tenant that admits anonymous requests.
func ownerOf(a *api.AuditRecord) string {
	owner := cmp.Or(a.Tenant, a.Affected)
	if a.Operator || owner == "" || model.CheckTenant(owner) != nil {
		return ""
	}
	return owner
}

// keyOf returns the series of a record that has its final kind.
func keyOf(a *api.AuditRecord) key {
	switch {
	case a.Kind == api.AuditRefusal && a.Name == "":
		return key{class: strangers}
	case a.Kind == api.AuditRefusal:
		return key{failed, ownerOf(a)}
	case a.Kind == api.AuditData:
		return key{data, ownerOf(a)}
	case a.Kind == api.AuditRoutine:
		return key{routine, ownerOf(a)}
	}
	return key{changes, ownerOf(a)}
}

// hadNoEffect reports whether a request has certainly changed nothing. After a server error or a timeout it may have.
func hadNoEffect(a *api.AuditRecord) bool {
	return a.Outcome != api.AuditDone && (a.Status/100 == 4 || a.Outcome == string(model.CodeOverloaded))
}

// allowance limits how fast a series fills. In an hour, one principal may fill 1/128 of it, and all together 1/32. So a
// flood of requests that succeed, with or without an effect, leaves earlier records in place.
type allowance struct {
	since time.Time
	total int64
	used  map[string]int64 // by principal
	noted map[string]bool  // the results of firstExcess
}

// take reports whether a line fits into the allowance of a series of that size, and then counts it.
func (w *allowance) take(principal string, bytes, size int64, now time.Time) bool {
	if now.Sub(w.since) >= time.Hour {
		*w = allowance{since: now, used: map[string]int64{}, noted: map[string]bool{}}
	}
	if w.total+bytes > size/32 || w.used[principal] >= size/128 {
		return false
	}
	w.total += bytes
	w.used[principal] += bytes
	return true
}

// firstExcess follows a failed take. It returns whose allowance is used up, "" for that of all principals, and reports
// whether it returns that for the first time in this hour.
func (w *allowance) firstExcess(principal string, size int64) (whose string, first bool) {
	if w.used[principal] >= size/128 {
		whose = principal
	}
	first, w.noted[whose] = !w.noted[whose], true
	return whose, first
}
