package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestStory_RepeatedRenamesArePacedAndOtherWritesDoNotWait(t *testing.T) {
	const files, connections, seconds = 400, 300, 12
	w := &releaseSeed{spaceSeed: &spaceSeed{spaceWorld: newSpaceWorld(t, spaceParams{
		seed: 1, nodes: 3, disk: largeDisk, dirs: []*directory{{prefix: "/models/"}}, backupKeep: time.Minute,
	})}}
	w.model.files = nil
	w.run(30 * time.Second) // the voters and the master are chosen
	put := func(path string) {
		w.insist(func(c releaseClient) error {
			_, err := c.n.putBytes(model.PutRequest{Path: path}, nil)
			return err
		})
	}
	for i := range files {
		put(fmt.Sprint("/models/0/", i))
	}
	otherWrites := func(c releaseClient) error {
		_, err := c.n.edge.ChangeRelease(c.n.ctx,
			&messages.ChangeRelease{Tenant: "other", Action: messages.ChangeRelease_STAGE, Directory: "/models/m/"})
		return err
	}
	w.insist(otherWrites)
	w.repeat(100*time.Millisecond, func(then func(error)) { w.call(w.as(otherWrites), then) })
	renames, rejected := 0, 0
	for i := range connections {
		w.repeat(time.Second, func(then func(error)) {
			w.call(w.as(func(c releaseClient) error {
				from, to := fmt.Sprint("/models/", i%2), fmt.Sprint("/models/", 1-i%2)
				_, err := c.service.MoveDirectory(c.n.ctx, from, to, false)
				if err == nil {
					renames++
				} else if model.CodeOf(err) != model.CodeNotFound {
					rejected++
					assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
				}
				return nil
			}), then)
		})
	}
	w.until("the burst is used up", func() bool { return renames > 130 })
	renames, began := 0, w.now()
	for w.now()-began < seconds*time.Second {
		sent := w.now()
		put("/models/small")
		require.Less(t, w.now()-sent, time.Second)
		w.run(time.Second)
		require.Less(t, renames, 10*seconds)
	}
	// A rename has at least 2,000 rows, which cost 155 ms.
	assert.InDelta(t, 5, float64(renames)/(w.now()-began).Seconds(), 2, "renames a second")
	assert.NotZero(t, rejected)
	w.stopped = true
	w.until("all requests have ended", func() bool { return len(w.calls) == 0 })
}
