package connection

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/internal/env"
)

type limited struct{ samples, releases int }

func (l *limited) release() { l.releases++ }

func TestSampled_WakesForAConnectionAndLiftsItsLimitAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sampled[*limited]
		sample := func(ctx context.Context, e env.Env) {
			for s.next(ctx, e, time.Second) {
				s.active[0].samples++
				if s.active[0].samples == 3 {
					panic("bug")
				}
			}
		}
		for range 2 {
			conn := &limited{}
			time.AfterFunc(time.Hour, func() { s.add(conn) })
			assert.PanicsWithValue(t, "bug", func() { _ = s.run(t.Context(), env.Live{}, sample) })
			assert.Equal(t, &limited{samples: 3, releases: 1}, conn)
		}
	})
}
