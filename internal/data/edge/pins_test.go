package edge

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// pinRig is a fakeCluster that keeps pins as a gateway does. Its file has 100 bytes in each of the volumes 1 to 3.
type pinRig struct {
	*fakeCluster
	edge    *Client
	whole   []byte
	now     time.Time
	pins    map[uint64]*messages.ReaderPin
	updates int
}

func newPinRig() *pinRig {
	r := &pinRig{now: time.Unix(1000, 0), pins: map[uint64]*messages.ReaderPin{}}
	r.fakeCluster, r.whole = moving()
	r.edge = r.client()
	r.edge.cfg.Asker, r.edge.cfg.Env = r, setClock{now: &r.now}
	r.edge.learn([]*messages.VolumeRow{r.volumes[1], r.volumes[2], r.volumes[3]}, nil)
	return r
}

func (r *pinRig) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	switch m := msg.(type) {
	case *messages.UpdatePin:
		r.updates++
		if r.pins[m.Pin.Id] = m.Pin; m.Pin.LeaseMs == 0 {
			delete(r.pins, m.Pin.Id)
		}
		return &messages.MutationReply{}, nil
	case *messages.DescribeVolumes:
		if m.Pin != nil {
			r.pins[m.Pin.Id] = m.Pin
		}
	}
	return r.fakeCluster.Ask(ctx, to, msg)
}

func (r *pinRig) pin(ctx context.Context) (model.Pin, error) {
	return r.edge.Pin(ctx, messages.PinKind_PIN_DOWNLOAD, "default", "/a", r.file.Extents)
}

// pinned returns the volumes of all pins.
func (r *pinRig) pinned() (volumes []uint64) {
	for _, p := range r.pins {
		volumes = append(volumes, p.Volumes...)
	}
	return volumes
}

func TestPin_IsRefusedAndReleasedIfItComesTooLate(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*pinRig)
		code   model.Code
	}{
		"a volume was dropped": {func(r *pinRig) { delete(r.volumes, 2) }, model.CodeNotFound},
		"a volume was emptied": {
			func(r *pinRig) { r.volumes[3].State = messages.VolumeState_RETIRING }, model.CodeNotFound,
		},
		"the reply is lost": {func(r *pinRig) { r.down = true }, model.CodeUnavailable},
		"a retiring volume has live data": {change: func(r *pinRig) {
			r.volumes[3].State, r.volumes[3].LiveBytes = messages.VolumeState_RETIRING, 140
		}},
		"a node without a master lacks a volume": {change: func(r *pinRig) {
			delete(r.volumes, 2)
			r.unchecked = true
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPinRig()
			c.change(r)
			_, err := r.pin(t.Context())
			if c.code == "" {
				require.NoError(t, err)
				assert.Equal(t, []uint64{1, 2, 3}, r.pinned())
				return
			}
			assert.Equal(t, c.code, model.CodeOf(err), "a late pin must be refused")
			assert.Empty(t, r.pins)
		})
	}
}

func TestPin_IsRenewedAtIntervalsAndNeverAfterItsRelease(t *testing.T) {
	r := newPinRig()
	p, err := r.pin(t.Context())
	require.NoError(t, err)
	for range 4 {
		r.now = r.now.Add(renewEvery / 2)
		p.Renew(t.Context())
	}
	assert.Equal(t, 2, r.updates)

	p.Release(t.Context(), 20*time.Second)
	assert.EqualValues(t, 20_000, r.pins[1].GetLeaseMs())
	p.Release(t.Context(), 0)
	r.now = r.now.Add(time.Minute)
	p.Release(t.Context(), 20*time.Second)
	p.Renew(t.Context())
	assert.Empty(t, r.pins, "a released pin stays released")
}

func TestContent_PinsOnlyIfItNeedsSeveralReads(t *testing.T) {
	for _, c := range []struct {
		from, length, buffer uint64
		pinned               []uint64
	}{
		{0, 100, 100, nil},
		{110, 50, 1000, nil},
		{0, 100, 99, []uint64{1, 2, 3}},
		{150, 100, 1000, []uint64{2, 3}},
	} {
		r := newPinRig()
		body, err := r.edge.Content(t.Context(), "default", "/a", r.file, c.from, c.length)
		require.NoError(t, err)
		_, err = body.Read(make([]byte, c.buffer))
		require.NoError(t, err)
		assert.Equal(t, c.pinned, r.pinned(), "%+v", c)
	}
}

func TestContent_RenewsOnePinAndReleasesItAfterTheRequestWasCancelled(t *testing.T) {
	r := newPinRig()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	body, err := r.edge.Content(ctx, "default", "/a", r.file, 0, 300)
	require.NoError(t, err)
	for range 3 {
		_, err = body.Read(make([]byte, 50))
		require.NoError(t, err)
		r.now = r.now.Add(renewEvery)
	}
	assert.Len(t, r.pins, 1)
	assert.Equal(t, 2, r.updates)
	cancel()
	require.NoError(t, body.Close())
	assert.Empty(t, r.pins, "the pin outlives its reader")
}

func TestContent_PinsTheNewVolumesIfItsFirstPinCameTooLate(t *testing.T) {
	r := newPinRig()
	body, err := r.edge.Content(t.Context(), "default", "/a", r.file, 0, 300)
	require.NoError(t, err)
	r.compact()
	got, err := io.ReadAll(body)
	require.NoError(t, err)
	assert.Equal(t, r.whole, got)
	assert.Equal(t, []uint64{11, 12, 13}, r.pinned())
}

func TestReadAt_LeavesNoPin(t *testing.T) {
	r, got := newPinRig(), make([]byte, 200)
	require.NoError(t, r.edge.ReadAt(t.Context(), "default", "/a", r.file, 50, got))
	assert.Equal(t, r.whole[50:250], got)
	assert.Empty(t, r.pins)
}

// setClock is an Env whose time a test sets.
type setClock struct {
	env.Live
	now *time.Time
}

func (c setClock) Now() time.Time { return *c.now }
