package gateway

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/messages"
)

// pinnedAfter gives pins to a gateway, and returns which of some volumes it lists as pinned then.
func pinnedAfter(t *testing.T, pins []*messages.ReaderPin, volumes []uint64) (pinned []uint64) {
	world, g := sim.NewWorld(1, sim.Options{}), &Gateway{cfg: Config{Pins: &Pins{}}}
	world.Client("a")
	spawn := func(path string, f actorFunc) {
		_, err := world.Node("a").Runtime().SpawnRoot(path, func() runtime.Actor { return f })
		require.NoError(t, err)
	}
	spawn(messages.GatewayPath, func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.UpdatePin:
			g.onUpdatePin(ctx, m)
		case *messages.ListPins:
			g.onListPins(ctx, m)
		}
	})
	spawn("reader", func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *actor.Started:
			to := ctx.Runtime().Local(messages.GatewayPath)
			for _, p := range pins {
				ctx.Request(to, &messages.UpdatePin{Header: &messages.Header{}, Pin: p})
			}
			ctx.Request(to, &messages.ListPins{Header: &messages.Header{}, Volumes: volumes})
		case *messages.ListPinsReply:
			assert.LessOrEqual(t, len(m.Pins), maxNamedPins.Default)
			for _, p := range m.Pins {
				pinned = append(pinned, p.Volumes...)
			}
		}
	})
	world.Run(time.Second)
	return pinned
}

func TestListPins_NamesEveryPinnedVolumeHoweverManyReadersThereAre(t *testing.T) {
	var pins []*messages.ReaderPin
	var volumes []uint64
	for id := uint64(1); id <= uint64(maxNamedPins.Default)+3; id++ {
		pins = append(pins, &messages.ReaderPin{Id: id, LeaseMs: 60_000, Volumes: []uint64{1, id, 1000}})
		volumes = append(volumes, id)
	}
	assert.Equal(t, volumes, pinnedAfter(t, pins, volumes), "a pinned volume would be dropped")
}

func TestListPins_OmitsAVolumeOnlyAfterItsLastPinIsReleased(t *testing.T) {
	assert.Equal(t, []uint64{2}, pinnedAfter(t, []*messages.ReaderPin{
		{Id: 1, LeaseMs: 60_000, Volumes: []uint64{1, 2}},
		{Id: 2, LeaseMs: 60_000, Volumes: []uint64{2}},
		{Id: 1, Volumes: []uint64{1, 2}},
	}, []uint64{1, 2}))
}
