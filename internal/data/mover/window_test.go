package mover

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/internal/env"
)

func TestWindow_HasNoRoomAfterAWriteHasFailed(t *testing.T) {
	w := window{env: env.Live{}}
	for _, code := range []model.Code{model.CodeConflict, model.CodeUnavailable} {
		assert.True(t, w.awaitRoom())
		w.start(func() {}, func() error { return model.Errorf(code, "write", "no") })
		assert.Equal(t, code, model.CodeOf(w.drain()))
	}
	assert.False(t, w.awaitRoom())
}

func TestWindow_LimitsItsWritesAndAConflictHidesNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began, outcomes := window{env: env.Live{}}, time.Now(), 0
		codes := slices.Repeat([]model.Code{model.CodeConflict}, maxInFlight+2)
		codes[maxInFlight] = model.CodeClusterFull
		for _, code := range codes {
			assert.True(t, w.awaitRoom())
			w.start(func() { <-time.After(time.Second) }, func() error {
				outcomes++
				return model.Errorf(code, "write", "no")
			})
		}
		assert.Equal(t, model.CodeClusterFull, model.CodeOf(w.drain()))
		assert.Equal(t, len(codes), outcomes)
		assert.Equal(t, 2*time.Second, time.Since(began))
	})
}
