package simtest

import (
	"tiercel/messages"
)

// checkTraffic checks invariant 10 from now on, for all kinds of jobs together. limit is in bytes per second. It counts
// the content in messages, and does not look at grants.
func (s *site) checkTraffic(limit float64) {
	var ahead, largest float64 // bytes beyond the limit; of one message
	at := s.world.Elapsed()
	s.watch.copies.traffic = func(what string, bytes uint64) {
		// Unused bandwidth is lost. But a fault may delay granted bytes for a timeout.
		now, delayed := s.world.Elapsed(), 0.0
		if s.troubled {
			delayed = limit * spaceStepTimeout.Seconds()
		}
		ahead = max(ahead-limit*(now-at).Seconds(), -delayed) + float64(bytes)
		at, largest = now, max(largest, float64(bytes))
		s.count("limited " + what)
		// A record is sent whole, and two jobs may have collected the grants for one.
		if ahead > limit+2*largest {
			s.violate("with a %s, jobs are %.0f bytes ahead of their limit of %.0f a second", what, ahead, limit)
		}
	}
}

// trafficWatch finds the traffic of jobs in the messages that one process receives.
type trafficWatch struct {
	opening uint64          // request that opens the upload of a tier move
	upload  uint64          // its id
	copies  map[uint64]bool // whether a job has ordered a volume
}

func (t *trafficWatch) receiving(msg any, count func(what string, bytes uint64)) {
	switch m := msg.(type) {
	case *messages.RewriteRecord:
		count("rewrite", uint64(len(m.Body)))
	case *messages.Put:
		if m.File.GetConditions().GetByRule() {
			count("tier move", uint64(len(m.Body)))
		}
	case *messages.OpenUpload:
		if m.File.GetConditions().GetByRule() {
			t.opening = m.Header.GetRequest()
		}
	case *messages.OpenUploadReply:
		if m.Header.GetRequest() == t.opening {
			t.upload = m.Upload
		}
	case *messages.UploadPart:
		if m.Upload == t.upload {
			count("tier move", uint64(len(m.Body)))
		}
	case *messages.CopyRecordReply:
		count("compaction", m.Extent.GetBodyBytes())
	case *messages.SettleVolume:
		t.copies[m.Volume] = m.Job != 0
	case *messages.ReadVolumeReply:
		if t.copies[m.Volume] {
			count("copy of a volume", uint64(len(m.Data)))
		}
	}
}
