package catalog_test

import "tiercel/messages"

// awaitScan allows what a recovery or a takeover changes so that the volumes are scanned.
func (f *frame) awaitScan() {
	f.may("c", "set_aside.+ next_volume next_replica_gen adopt_below")
	f.mayBelow("v/", "state retired_at merging gaps unscanned recovered", memberFields("*", "verified job unreported"))
	for id, v := range rowsBefore[*messages.VolumeRow](f, "v/") {
		f.mayIf(v.State == messages.VolumeState_OPEN, "v/"+id, "sealed_end sealed_unix_ms")
		f.mayIf(v.Scheme().Coded(), "v/"+id, memberFields("*", "fenced fenced_end"))
	}
}
