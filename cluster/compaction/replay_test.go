package compaction

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestReplays_PinOlderCodedVolumesAndUnknownRecordsForAnAbsentNode(t *testing.T) {
	type worker = messages.WorkerRow
	back := map[string]*messages.DiskView{"a": {Reached: true}}
	for name, c := range map[string]struct {
		after  time.Duration
		change func(*Space, *worker)
		want   []uint64
	}{
		"absent":           {time.Hour, func(*Space, *worker) {}, []uint64{1, 4}},
		"absent for a day": {awaitReplays, func(*Space, *worker) {}, nil},
		"just back":        {time.Second, func(s *Space, _ *worker) { s.Disks = back }, []uint64{1, 4}},
		"back":             {time.Minute, func(s *Space, _ *worker) { s.Disks = back }, nil},
		"removed":          {0, func(_ *Space, w *worker) { w.State = messages.WorkerState_LEFT }, nil},
		"replaying": {time.Hour, func(s *Space, _ *worker) {
			s.Disks, s.Readers["a"] = back, []*messages.ReaderPin{{Kind: messages.PinKind_PIN_REPLAY}}
		}, []uint64{1, 4}},
		"a full disk": {0, func(s *Space, _ *worker) {
			s.Settings = &messages.Settings{FullUsedShare: 0.9}
			s.Disks = map[string]*messages.DiskView{"b": {Report: &messages.CapacityReport{TotalBytes: 1 << 30}}}
		}, nil},
	} {
		coded, state := uint32(model.SchemeOf(2, 1)), messages.VolumeState_RETIRING
		s := &Space{Readers: map[string][]*messages.ReaderPin{}}
		s.Rows = []*messages.VolumeRow{
			{Id: 1, State: state, Erasure: coded, Members: []*messages.VolumeMember{{Disk: "b"}}},
			{Id: 2, State: state}, {Id: 3, State: state, Erasure: coded, CreatedAt: 11},
			{Id: 4, State: state, CommittedEnd: 50, SealedEnd: 90, Members: []*messages.VolumeMember{{Disk: "b"}}},
			{Id: 5, State: state, SealedEnd: volumeHeaderBytes}, // it has no record
		}
		r, start, workers := Replays{}, time.Unix(1, 0), []*worker{{}}
		r.Observe(start, s, []string{"a"}, workers)
		c.change(s, workers[0])
		r.Observe(start.Add(c.after), s, []string{"a"}, workers)
		assert.Equal(t, c.want, r.Pin(s, []*messages.TermStart{{Index: 10}}), name)
	}
}
