package edge

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestStatDirectly_CountsLikeAReplyOfTheGateway(t *testing.T) {
	c := (&fakeCluster{file: &messages.FileRow{}}).client()
	ready, direct := true, &messages.StatReply{Volumes: []*messages.VolumeRow{on(7, "n-2")}}
	c.cfg.Ready = func() (bool, string) { return ready, "" }
	c.cfg.StatDirectly = func(*messages.Stat) *messages.StatReply { return direct }
	stat := func(ctx context.Context) error { _, err := c.Stat(ctx, "t", "/a", false); return err }
	require.NoError(t, stat(t.Context()))
	require.Equal(t, []string{"n-2"}, memberDisks(c.holders.of(7)))

	direct.Away = []string{"n-2"}
	require.NoError(t, stat(t.Context()))
	require.True(t, c.holders.isAway("n-2"), "a member goes away without a change of the row")

	direct = &messages.StatReply{Error: &messages.Error{Code: string(model.CodeNotFound)}}
	require.Equal(t, model.CodeNotFound, model.CodeOf(stat(t.Context())))

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Nil(t, c.statDirectly(ended, &messages.Stat{}))
	ready = false
	require.NoError(t, stat(t.Context()), "a node that is not ready must ask its gateway")
}
