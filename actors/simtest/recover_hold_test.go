package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/recovery"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

func TestRecover_RaisesAHeldVersionOnlyIfTheOperatorAgrees(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 1540, Nodes: 3, Still: true, Upgrade: true})
	p.host = p.story.master()
	settings := proto.CloneOf(p.host.catalog.Cluster().Settings)
	settings.HoldVersion = true
	require.Nil(t, ask[*messages.ChangeClusterReply](p, gatewayPath,
		&messages.ChangeSettings{Header: p.header(), Settings: settings}).Error)
	for _, h := range p.story.hosts {
		h.restartAs(false)
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
	}
	p.host = p.story.master()
	before := p.putNewer("before", 3, "/models")
	file := p.backup()
	newer := p.putNewer("newer", 3, "/models", "/vectors")
	p.story.world.Run(10 * time.Second)
	require.EqualValues(t, 1, p.story.version())
	for _, h := range p.story.hosts {
		h.turnOff(false)
	}

	opt := p.story.recoverOptions(p.host, false)
	opt.DiscardLog = true
	_, err := recovery.Recover(opt)
	assert.Equal(t, model.CodeConflict, model.CodeOf(err))
	assert.ErrorContains(t, err, "upgrade.hold keeps this cluster at version 1")

	disk := vfs.NewMemFS(80)
	opt.Dirs, opt.Backup = []recovery.Dir{{Name: "fresh", FS: disk}}, file
	_, err = recovery.Restore(opt)
	require.ErrorContains(t, err, "--raise-version")
	isNew, err := datadir.IsNew(disk)
	require.NoError(t, err)
	assert.True(t, isNew, "a refused restore leaves the directory empty")

	for _, h := range p.restore(file) {
		h.turnOn()
	}
	p.scanned()
	assert.EqualValues(t, 5, p.story.version())
	p.requireThere(before)
	p.requireFound(newer)
	require.Empty(t, p.story.bad)
}
