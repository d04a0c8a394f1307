package links

import (
	"strings"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A ref can end before a link has carried it. The plain files at its address must stay hidden in the other cluster all
// the same (invariant 26), so each of them reserves the address there before it arrives.

// noteAddress records the address that hides the file of an entry, if the link also carries its directory.
func (c *State) noteAddress(l *End, out *messages.LinkEntry) {
	if out.Row == nil || !strings.Contains(out.Path, "@") {
		return
	}
	tenant := l.Row.Scope.Tenant
	for _, a := range release.Addresses(out.Path) {
		if c.LinkOver(tenant, a.Directory) == l && c.IsAddress(tenant, a) {
			link.HideAt(out, a)
			return
		}
	}
}

// reserveAddress reserves the address that hides an offered file in the other cluster. It reports false if the file
// must wait, because the tenant has too many bindings.
func (c *State) reserveAddress(l *End, in *messages.LinkEntry) bool {
	a, hidden := link.HiddenAt(in)
	if !hidden || !c.Since(model.Version02) || c.LinkOver(l.Row.Scope.Tenant, a.Directory) != l {
		return true
	}
	return c.ReserveAddress(l.Row.Scope.Tenant, a) == nil
}
