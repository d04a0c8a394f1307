package mover

import (
	"testing"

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
