package gateway

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

func TestAccess_AFullQueueRejectsNoRevocation(t *testing.T) {
	r := newWriteRig(t)
	deletion := func(n int) *messages.Delete {
		return &messages.Delete{Header: patient(), Tenant: "default", Path: fmt.Sprint("/", n%64)}
	}
	var flood []proto.Message
	for n := range maxOps {
		flood = append(flood, deletion(n))
	}
	r.inject(flood...)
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
