package audit

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"tiercel/httpapi/api"
)

// Limits on refusal lines. Each kind of refusal gets one line at first, and one more per Window while it continues.
const (
	Window  = time.Minute
	MaxRows = 256 // for unknown callers, the operator and each tenant
)

// refusals sums up refused requests. It has no clock, and no lock.
//
//	first of its kind ─▶ logged in full ─▶ the others of the Window are counted
//	      ▲                                        │ Window over
//	      └── none came: forgotten ◀───────────────┴─▶ some came: a line with their number,
//	                                                   and the next Window is counted
type refusals struct {
	rows map[kind]*row
}

// kind is the key by which refusals are grouped. For an unknown caller it omits the route, so that one caller cannot
// fill the table, and includes the reason, so that probes without a token do not hide a revoked token behind the same
// proxy. For a known token it omits the reason, which can vary by request.
type kind struct{ from, name, outcome, method, route, why string }

// row counts the refusals of one kind.
type row struct {
	first       api.AuditRecord
	since       time.Time // when its Window began
	repeated    int64     // refusals since the last line
	begins, end time.Time // times of the first and last of them
}

// note counts a refusal, and reports whether to log it on a separate line. When the table is full, new kinds are
// grouped by outcome alone.
// It then replaces *a with a record that names no caller.
func (r *refusals) note(a *api.AuditRecord) (report bool) {
	if r.rows == nil {
		r.rows = map[kind]*row{}
	}
	k := kindOf(a)
	known := r.rows[k]
	if known == nil && len(r.rows) >= MaxRows {
		*a = api.AuditRecord{
			At: a.At, Tenant: a.Tenant, Route: "any", Outcome: a.Outcome, Status: a.Status,
			Detail: "too many callers to list separately; this line covers the rest",
		}
		k = kind{outcome: a.Outcome}
		known = r.rows[k]
	}
	if known == nil {
		r.rows[k] = &row{first: *a, since: a.At}
		return true
	}
	if known.repeated == 0 {
		known.begins = a.At
	}
	known.repeated++
	known.end = a.At
	return false
}

// over returns the lines of the windows that have ended by now, oldest first, and begins the next ones. Kinds that did
// not repeat are forgotten.
func (r *refusals) over(now time.Time) []api.AuditRecord {
	return r.sum(func(w *row) bool { return now.Sub(w.since) >= Window }, now)
}

// rest returns the lines of all windows, for closing the log.
func (r *refusals) rest() []api.AuditRecord {
	return r.sum(func(*row) bool { return true }, time.Time{})
}

func (r *refusals) sum(ended func(*row) bool, next time.Time) (out []api.AuditRecord) {
	for k, w := range r.rows {
		if !ended(w) {
			continue
		}
		if w.repeated == 0 {
			delete(r.rows, k)
			continue
		}
		a := w.first
		// These describe only the first refusal.
		a.RequestID = ""
		a.Subject = ""
		a.Body = ""
		a.At = w.begins
		a.Until = w.end
		a.Repeated = w.repeated
		out = append(out, a)
		w.repeated = 0
		w.since = next
	}
	slices.SortFunc(out, func(a, b api.AuditRecord) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Remote, b.Remote), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Route, b.Route), cmp.Compare(a.Outcome, b.Outcome))
	})
	return out
}

func kindOf(a *api.AuditRecord) kind {
	k := kind{from: addressOf(a.Remote), name: a.Name + " " + a.Principal + " " + a.Identity, outcome: a.Outcome}
	// Only a caller whose credential was accepted has a name.
	if a.Name != "" {
		k.method = a.Method
		k.route = a.Route + a.Operation
	} else {
		k.why = a.Detail
	}
	return k
}

// addressOf returns the address by which a caller is grouped: its IPv4 address, or its IPv6 /64, since one machine may
// own a whole /64.
func addressOf(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return remote
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	addr = addr.Unmap().WithZone("")
	if addr.Is6() {
		if prefix, err := addr.Prefix(64); err == nil {
			addr = prefix.Addr()
		}
	}
	return addr.String()
}
