package link

import (
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A plain file at the address of a release is hidden because its cluster remembers the ref. The other cluster may never
// see that ref, so the offer of such a file names the address. Receivers of release 0.1.0 ignore it.

// HideAt records that an address hides the file of an entry.
func HideAt(e *messages.LinkEntry, a release.Address) { e.HiddenAt = a.Prefix() }

// HiddenAt returns the address that HideAt has recorded. It reports false unless the entry is a file at that address.
func HiddenAt(e *messages.LinkEntry) (release.Address, bool) {
	if e.GetRow() != nil && e.HiddenAt != "" {
		for _, a := range release.Addresses(e.Path) {
			if a.Prefix() == e.HiddenAt {
				return a, true
			}
		}
	}
	return release.Address{}, false
}
