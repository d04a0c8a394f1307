package simtest

import "time"

// checkLicense checks that the cluster's one-year licence is valid once the clocks are right again.
func (s *story) checkLicense() {
	if !s.world.RunUntil(func() bool {
		c := s.masterCatalog()
		return c != nil && !c.Cluster().GetLicense().GetExpired()
	}, time.Minute) {
		s.violate("a temporary clock error has permanently expired the licence")
	}
}
