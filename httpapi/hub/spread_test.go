package hub

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestOriginsLike_OnlyADirectClientGetsOtherNodes(t *testing.T) {
	const healthy = messages.WorkerState_HEALTHY
	workers := []*messages.WorkerRow{
		{Http: "https://a", State: healthy}, {Http: "https://b", State: healthy}, {Http: "https://down"},
		{Http: "http://clear", State: healthy}, {Http: "https://far", State: healthy, Dc: "far"}, {State: healthy},
	}
	assert.Equal(t, []string{"https://b", "https://a"}, originsLike("https://b", workers))
	assert.Equal(t, []string{"https://balancer"}, originsLike("https://balancer", workers))
}
