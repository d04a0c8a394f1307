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
	// protectedFor is the age below which no record of the classes changes and watched is removed. Their series may
	// exceed their size for that. The allowances limit by how much.
	protectedFor = 7 * 24 * time.Hour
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
	// 0 for up to fullShares tenants, 1 for up to twice as many, and so on.
	halvings := bits.Len(uint(max(tenants-1, 0) / fullShares))
	return max(classes[k.class].tenant*unit>>halvings, unit/4)
}

// ownerOf returns whose room a record takes: that of its author, or of the tenant that admits anonymous requests.
func ownerOf(a *api.AuditRecord) string {
	owner := cmp.Or(a.Tenant, a.Affected)
	// The owner becomes part of a file name, so a record with an invalid tenant goes to the operator's series.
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
