package repository

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/internal/data/backups"
	"tiercel/messages"
)

func TestPipeline_LoadsGroupsThatFitACallAndStopsAtAnError(t *testing.T) {
	for name, c := range map[string]struct {
		pieces   int
		bytes    uint64 // of each
		err      error  // of consume
		groups   []int
		consumed int
	}{
		"many pieces":   {model.MaxBatchGroupItems + 1, 1, nil, []int{model.MaxBatchGroupItems, 1}, 1025},
		"large pieces":  {3, backups.MaxCallBytes / 2, nil, []int{2, 1}, 3},
		"a piece fails": {3, 1, errors.New("failed"), []int{3}, 1},
	} {
		var mu sync.Mutex
		var groups []int
		consumed := 0
		produce := func(add func(*piece) error) error {
			for range c.pieces {
				if err := add(&piece{extent: &messages.Extent{BodyBytes: c.bytes}}); err != nil {
					return err
				}
			}
			return nil
		}
		load := func(_ context.Context, pieces []*piece) error {
			mu.Lock()
			defer mu.Unlock()
			groups = append(groups, len(pieces))
			return nil
		}
		err := pipeline(t.Context(), produce, load, func(*piece) error {
			consumed++
			return c.err
		})
		assert.Equal(t, c.err != nil, err != nil, name)
		assert.ElementsMatch(t, c.groups, groups, name)
		assert.Equal(t, c.consumed, consumed, name)
	}
}
