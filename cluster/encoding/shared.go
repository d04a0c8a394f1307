package encoding

import (
	"cmp"
	"slices"

	"tiercel/cluster/model"
)

// Safest returns the scheme for a record that several files share, whose rules ask for these schemes. That is the one
// that survives the loss of most hosts, and then of most disks. So a copy never lowers the number of hosts that its
// source may lose. Among equals, replicas come first, and then the scheme with fewer data fragments. copies is the
// number of replicas of the record's tier. asked must not be empty.
func Safest(asked []model.Scheme, copies int) model.Scheme {
	return slices.MaxFunc(asked, func(a, b model.Scheme) int {
		hostsA, disksA := Survives(a, copies)
		hostsB, disksB := Survives(b, copies)
		return cmp.Or(cmp.Compare(hostsA, hostsB), cmp.Compare(disksA, disksB), cmp.Compare(b, a))
	})
}

// Survives returns how many hosts, or else disks, a record of a scheme may lose. copies is the number of replicas of
// its tier.
func Survives(s model.Scheme, copies int) (hosts, disks int) {
	if !s.Coded() {
		return copies - 1, copies - 1
	}
	return s.Parity() / s.PerHost(), s.Parity()
}
