package simtest

import "time"

// checkLicense checks that the cluster's one-year licence is valid once the clocks are right again. It skips upgrade
// runs, because cluster version 1 treats an expiry as final.
func (s *story) checkLicense() {
	if s.params.Upgrade {
		return
	}
	if !s.world.RunUntil(func() bool {
		m := s.master()
		return m != nil && m.catalog != nil && !m.catalog.Cluster().GetLicense().GetExpired()
	}, time.Minute) {
		s.violate("a temporary clock error has permanently expired the licence")
	}
}
