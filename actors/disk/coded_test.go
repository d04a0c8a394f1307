package disk

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// codedRig has volume 1 of tier 2 as 4+2 on six of seven workers.
type codedRig struct {
	*rig
	nodes   []*sim.Node
	stores  [7]*volume.Store
	holders []*messages.FragmentHolder
	bodies  [][]byte
	extents []*messages.Extent
	sealed  *messages.FenceVolumeReply
}

var fourTwo = uint32(model.SchemeOf(4, 2))

func newCodedRig(t *testing.T) *codedRig {
	c := &codedRig{rig: newRig(t, 1)}
	var members []string
	for i := range c.stores {
		members = append(members, fmt.Sprint("n", i))
		c.nodes = append(c.nodes, c.world.AddNode(model.NodeID(members[i]), vfs.NewMemFS(1), 1,
			func(rt runtime.Runtime) error {
				defer func() { c.stores[i] = c.volumes }()
				return c.boot(rt)
			}))
	}
	for i := 5; i >= 0; i-- {
		c.holders = append(c.holders, &messages.FragmentHolder{Node: members[i], Fragment: uint32(i)})
		order := c.opening(1, 0)
		order.Tier, order.Erasure, order.Members = 2, fourTwo, members[:6]
		require.Nil(t, ask[*messages.OpenVolumeReply](c.on(i), diskPath, order).Error)
	}
	random := rand.NewChaCha8([32]byte{})
	for _, size := range []int{13*erasure.BlockBytes + 7, 0, 1, 4 * erasure.BlockBytes} {
		m := c.appending(1)
		m.Items[0].Body = make([]byte, size)
		_, _ = random.Read(m.Items[0].Body)
		if size == 1 {
			m.Items[0].Encoding = &messages.Encoding{ContentBytes: 9, Crc32C: 8, Key: 7}
		}
		item := ask[*messages.AppendRecordsReply](c.on(0), volumeActor(1), m).Items[0]
		require.Nil(t, item.Error)
		require.Len(t, item.DurableOn, 6)
		c.bodies, c.extents = append(c.bodies, m.Items[0].Body), append(c.extents, item.Extent)
	}
	c.sealed = c.on(0).fence(1)
	require.NotEmpty(t, c.sealed.Digest)
	for i := range 6 {
		require.Equal(t, c.sealed.Digest, c.on(i).fence(1).Digest)
	}
	return c
}

func (c *codedRig) on(worker int) *rig {
	c.node = c.nodes[worker]
	return c.rig
}

func (c *codedRig) settle(worker, fragment int, sources ...string) string {
	h := c.header()
	return ask[*messages.SettleVolumeReply](c.on(worker), diskPath, &messages.SettleVolume{
		Header: h, Volume: 1, Tier: 2, Generation: 1, ReplicaGen: h.Request, SealedEnd: c.sealed.Watermark,
		Digest: c.sealed.Digest, Erasure: fourTwo, Fragment: uint32(fragment), Holders: c.holders, Sources: sources,
	}).Error.GetCode()
}

func (c *codedRig) file(worker int) []byte {
	data, _, err := c.stores[worker].ReadRaw(1, 0, 1<<20)
	require.NoError(c.t, err)
	return data
}

func (c *codedRig) flip(worker, offset int) {
	f, err := c.nodes[worker].Runtime().FS().Open(fmt.Sprintf("volumes/t2/%s.vol", model.VolumeID(1)))
	require.NoError(c.t, err)
	_, err = f.WriteAt([]byte{c.file(worker)[offset] ^ 1}, int64(offset))
	require.NoError(c.t, err)
	require.NoError(c.t, f.Close())
}

func (c *codedRig) scrub(worker int) string {
	check, err := c.stores[worker].OpenCheck(1)
	for done := false; err == nil && !done; {
		_, done, err = check.Step(1)
	}
	require.NoError(c.t, err)
	cause, err := check.Finish(false)
	require.NoError(c.t, err)
	return cause
}

func TestCoded_AMemberIsRebuiltWithTwoHoldersDown(t *testing.T) {
	c := newCodedRig(t)
	data, parity := c.file(1), c.file(5)
	c.nodes[1].Crash(true)
	c.nodes[5].Crash(true)
	require.Empty(t, c.settle(6, 1, "n1", "n2"), "one source is down, and the other has another fragment")
	require.Equal(t, data, c.file(6))
	require.Empty(t, c.settle(6, 5))
	require.Equal(t, parity, c.file(6))
	c.nodes[2].Crash(true)
	require.EqualValues(t, model.CodeUnavailable, c.settle(6, 1))
	require.Equal(t, parity, c.file(6))
}

func TestCoded_AShortMemberIsExtendedFromAnyOffset(t *testing.T) {
	c := newCodedRig(t)
	want := c.file(4)
	for _, end := range []uint64{volume.DataStart + 9, 100_000, c.extents[2].Offset, c.sealed.Watermark - 1} {
		_, err := c.stores[4].Trim(1, end)
		require.NoError(t, err)
		require.Empty(t, c.settle(4, 4))
		require.Equal(t, want, c.file(4))
	}
}

func TestCoded_ARebuildStaysWithinTheBandwidthForWhatItFetches(t *testing.T) {
	c := newCodedRig(t)
	c.on(6).send(diskPath, &messages.SettingsChanged{
		Settings: &messages.Settings{NodeBackgroundBytesPerSecond: erasure.BlockBytes},
	})
	c.holders = c.holders[1:]
	start := c.world.Now()
	require.Empty(t, c.settle(6, 5))
	require.InDelta(t, 17*time.Second, c.world.Now().Sub(start), float64(2*time.Second))
}

func TestCoded_DamagedMembersRepairEachOther(t *testing.T) {
	c := newCodedRig(t)
	var want [6][]byte
	for i, offset := range []int{1000, 70_000, 140_000, 1000, int(c.extents[2].Offset) + 56, 9} {
		want[i] = c.file(i)
		require.Empty(t, c.scrub(i))
		c.flip(i, offset)
		require.NotEmpty(t, c.scrub(i), "byte %d", offset)
	}
	for i := range 6 {
		require.Empty(t, c.settle(i, i))
		require.Equal(t, want[i], c.file(i))
	}
	for i := range 3 {
		c.flip(i, 1000)
	}
	require.EqualValues(t, model.CodeCorrupt, c.settle(0, 0))
	require.Len(t, c.file(0), len(want[0]), "the damaged member stays")
}

func TestCoded_RecordsAreScannedAndCopiedWithTheirEncoding(t *testing.T) {
	c := newCodedRig(t)
	found := ask[*messages.ScanVolumeReply](c.on(5), diskPath,
		&messages.ScanVolume{Header: c.header(), Volume: 1, Below: c.sealed.Watermark}).Records
	require.Equal(t, crc32.Checksum(c.bodies[0], crc32.MakeTable(crc32.Castagnoli)), found[0].Crc32C)
	require.EqualValues(t, 8, found[2].Crc32C)
	order := c.opening(1, 0)
	order.Volume, order.Members = 2, []string{"n6"}
	require.Nil(t, ask[*messages.OpenVolumeReply](c.on(6), diskPath, order).Error)
	c.nodes[2].Crash(true)
	for _, i := range []int{0, 2} {
		reply := ask[*messages.CopyRecordReply](c.on(6), diskPath, &messages.CopyRecord{
			Header: c.header(), Extent: found[i].Extent, Volume: 2, Generation: 1, Erasure: fourTwo, Holders: c.holders,
		})
		require.Nil(t, reply.Error)
		e := reply.Extent
		body, err := c.stores[6].ReadBody(2, e.Offset, e.RecordBytes, e.HeaderCrc32C, 0, e.BodyBytes, nil)
		require.NoError(t, err)
		require.Equal(t, c.bodies[i], body)
		header, err := c.stores[6].Header(2, e.Offset)
		require.NoError(t, err)
		require.Equal(t, found[i].Path, header.Path)
		require.Equal(t, c.extents[i].Encoding.Model(), header.Encoding)
	}
}
