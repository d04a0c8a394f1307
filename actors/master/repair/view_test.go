package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// pagedCatalog plays a catalog whose feed never reaches back to the reader, and that sends one row per page.
func (y *repairRig) pagedCatalog(ctx *runtime.Context, msg any) {
	m, ok := msg.(*messages.Lookup)
	if !ok {
		return
	}
	at := m.Items[0].GetStatus().GetSelect().GetChangedSince().GetCopiedTo()
	s := proto.CloneOf(y.Status)
	s.Applied, s.Volumes = y.Applied, s.Volumes[at:at+1]
	s.Changes = &messages.VolumeChanges{Continues: at > 0, Next: &messages.VolumeCursor{Index: y.Applied}}
	if int(at+1) < len(y.Status.Volumes) {
		s.Changes.More, s.Changes.Next.CopiedTo = true, at+1
	}
	ctx.Reply(&messages.LookupReply{
		Header:  messages.ReplyHeader(m.Header),
		Answers: []*messages.LookupAnswer{{Kind: &messages.LookupAnswer_Status{Status: s}}},
	})
}

func TestRepair_DeletesNoCopyWhoseRowIsOnALaterPage(t *testing.T) {
	y := newRepairRig(t, 3)
	for id := range uint64(20) {
		y.sealed(id+1, "w-1", "w-2", "w-3")
	}
	y.copies["w-1"] = append(y.copies["w-1"],
		&messages.VolumeReport{Volume: 50, Generation: 1, ReplicaGen: 777, End: 500, Sealed: true})
	y.Lookups = y.pagedCatalog
	y.World.Run(5 * time.Second)
	var volumes []uint64
	for _, node := range y.Status.WorkerNodes {
		for _, order := range dropped(y.orders[node]) {
			volumes = append(volumes, order.Volume)
		}
	}
	assert.Equal(t, []uint64{50}, volumes, "only the copy of the dropped volume may be deleted")
}
