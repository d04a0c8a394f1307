package disk

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/checksum"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

func TestLayOut_AlignsEachLargeBodyAndCopiesNone(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	b := &batch{}
	m := &messages.ReplicateRecords{Header: &messages.Header{Request: 1}, Volume: 1, Generation: 2, End: 3}
	var records []volume.Record
	for _, size := range []int{runtime.AlignedPayloadBytes + 1, 0, 100, runtime.AlignedPayloadBytes + 4000} {
		item := &messages.AppendItem{
			Tenant: "t", Path: fmt.Sprint("/", size), Session: 4, Sequence: 5, Part: 6, Parts: 7,
			Encoding: &messages.Encoding{ContentBytes: 8}, Body: make([]byte, size),
		}
		_, _ = random.Read(item.Body)
		item.BlockChecksums = checksum.AppendBlocks(nil, item.Body)
		m.Items = append(m.Items, item)
		b.items = append(b.items, pendingAppend{item: item})
		records = append(records, recordOf(item))
	}
	for _, m.Offset = range []uint64{0, 4095, 1<<32 + 77} {
		parts, err := layOut(m, b, records, 1)
		require.NoError(t, err)
		require.Same(t, &m.Items[3].Body[0], &parts[len(parts)-1][0])

		envelope := &messages.Envelope{Parts: parts, Ordered: true}
		payload := append(runtime.NewPayload(envelope, envelope.PayloadBytes()), envelope.Joined()...)
		got := &messages.ReplicateRecords{}
		require.NoError(t, messages.UnmarshalShared(payload, got))
		got.Padding = nil
		require.True(t, proto.Equal(m, got))
		for _, i := range []int{0, 3} {
			body := got.Items[i].Body
			offset := m.Offset + volume.RecordsBytes(records[:i+1]) - uint64(len(body))
			require.Zero(t, (uint64(uintptr(unsafe.Pointer(&body[0])))-offset)%vfs.DirectAlignment)
		}
	}
}

// The checksums of the entry node protect a body on its way to the primary, and from there to the followers.
func TestAppend_ABodyThatDiffersFromTheChecksumsOfItsEntryNodeIsNotAcknowledged(t *testing.T) {
	for _, scheme := range []model.Scheme{model.Replicated, model.SchemeOf(2, 1)} {
		for _, fromPrimarysNode := range []bool{false, true} {
			for _, damaged := range []bool{false, true} {
				t.Run(fmt.Sprint(scheme, fromPrimarysNode, damaged), func(t *testing.T) {
					r := newRig(t, 1)
					primary := r.openOnThree(scheme)
					m := r.appending(1)
					item := m.Items[0]
					item.Body = bytes.Repeat([]byte("x"), 8*checksum.BlockBytes)
					item.BlockChecksums = checksum.AppendBlocks(nil, item.Body)
					if damaged {
						item.Body[checksum.BlockBytes]++
					}
					if fromPrimarysNode {
						r.master = r.node
						_, err := primary.SpawnRoot(masterPath, r.listener)
						require.NoError(t, err)
					}
					reply := ask[*messages.AppendRecordsReply](r, volumeActor(1), m).Items[0]
					require.Equal(t, damaged, reply.Error != nil, "%v", reply.Error)
				})
			}
		}
	}
}

// openOnThree opens volume 1 on three new workers, and makes the rig talk to its primary, whose runtime it returns.
func (r *rig) openOnThree(scheme model.Scheme) runtime.Runtime {
	members := []string{"n0", "n1", "n2"}
	for i := 2; i >= 0; i-- {
		r.node = r.world.AddNode(model.NodeID(members[i]), vfs.NewMemFS(1), 1, r.boot)
		order := r.opening(1, 0)
		order.Erasure, order.Members = uint32(scheme), members
		require.Nil(r.t, ask[*messages.OpenVolumeReply](r, diskPath, order).Error)
	}
	return r.node.Runtime()
}
