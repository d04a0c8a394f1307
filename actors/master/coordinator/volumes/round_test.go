package volumes

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	rules "tiercel/cluster/volumes"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

// A round reads the catalog first and plans later. A volume that was created in between must not be created again, and
// must not count as coming if it is sealed already.
func TestKeeper_CountsAVolumeThatIsBeingCreatedUntilARoundCanSeeIt(t *testing.T) {
	const number = 5 // of the round in progress
	for _, c := range []struct {
		name string
		v    creation
		rows []*messages.VolumeRow
		want bool
	}{
		{"the log has not answered", creation{}, nil, true},
		{"the log has not answered for long", creation{since: time.Unix(1, 0)}, nil, false},
		{"created after this round read the rows", creation{volume: 7, round: number}, nil, true},
		{"created while this round read the rows", creation{volume: 7, round: number},
			[]*messages.VolumeRow{{Id: 7}}, false},
		{"created in an earlier round, and still open", creation{volume: 7, round: number - 1},
			[]*messages.VolumeRow{{Id: 7}}, false},
		{"created in an earlier round, and sealed since", creation{volume: 7, round: number - 1}, nil, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, ran := mastertest.New(t, 1), false
			r.Spawn("m", "round", func(ctx *runtime.Context, msg any) {
				if _, ok := msg.(*actor.Started); !ok {
					return
				}
				v := c.v
				if v.replicas = []string{"w-1"}; v.since.IsZero() {
					v.since = ctx.Now()
				}
				k := New(Config{}, workers.NewView(), nil)
				k.creating[model.TierImportant] = map[uint64]*creation{1: &v}
				coming := k.pendingVolumes(ctx, &round{number: number, rows: c.rows}, false)
				assert.Equal(t, c.want, len(coming[rules.Class{Tier: model.TierImportant}]) == 1)
				ran = true
			})
			r.World.Run(time.Millisecond)
			assert.True(t, ran)
		})
	}
}

// passiveHost takes no part in a seal before it is logged.
type passiveHost struct{ Host }

func (passiveHost) Withdraw(uint64) {}

func TestKeeper_EndsIdleCodedRoutesAndThenSealsTheirVolumes(t *testing.T) {
	replicated := rules.Route{Class: rules.Class{Tier: model.TierImportant}, Entry: "a"}
	coded := rules.Route{Class: rules.Class{Tier: model.TierImportant, Scheme: model.SchemeOf(2, 1)}, Entry: "a"}
	rig, k := mastertest.New(t, 1), New(Config{}, workers.NewView(), passiveHost{})
	k.number, k.lastRound = 1, &round{
		rows:    []*messages.VolumeRow{{Id: 7, Members: []*messages.VolumeMember{{Disk: "a"}}}},
		reports: map[string]map[uint64]*messages.VolumeReport{"a": {7: {}}},
	}
	var classes, seals []int
	rig.Spawn("m", "keeper", func(ctx *runtime.Context, msg any) {
		if _, started := msg.(*actor.Started); started {
			k.routes[replicated], k.routes[coded] = ctx.Now(), ctx.Now()
		} else if msg != (roundDue{}) {
			return
		}
		entries, u := k.entries(ctx), rules.Usable{Volume: 7, Scheme: coded.Scheme}
		if entries[coded.Class] != nil {
			u.Routes = []rules.Route{coded}
		}
		k.sealIdle(ctx, k.lastRound, []rules.Usable{u})
		classes, seals = append(classes, len(entries)), append(seals, len(k.steps))
		ctx.After(3*time.Minute, roundDue{})
	})
	rig.World.Run(13 * time.Minute)
	assert.Equal(t, []int{2, 2, 1, 1, 1}, classes)
	assert.Equal(t, []int{0, 0, 0, 0, 1}, seals)
}
