package gateway

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestAccess_AFullQueueRejectsNoRevocation(t *testing.T) {
	r := newWriteRig(t)
	deletion := func(n int) *messages.Delete {
		return &messages.Delete{Header: patient(), Tenant: "default", Path: fmt.Sprint("/", n%64)}
	}
	for n := range maxOps {
		r.send(deletion(n))
	}
	r.world.Run(time.Second)
	r.send(deletion(0))
	r.world.Run(100 * time.Millisecond)
	require.Len(t, r.received, 1, "the queue is full")

	r.commits = nil
	r.send(&messages.EditKeys{Header: patient(), Kind: &messages.EditKeys_Access{
		Access: &messages.ChangeAccess{Delete: []*messages.AccessRow{{Name: "leaked"}}},
	}})
	r.world.Run(100 * time.Millisecond)
	assert.Len(t, r.received, 1)
	assert.Contains(t, fmt.Sprint(r.commits), "leaked")
}
