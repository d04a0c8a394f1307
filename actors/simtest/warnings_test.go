package simtest

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A warning in the log means that somebody has to act. That volumes are sealed because the cluster
// wants others is no such thing.
func TestStory_TheLogWarnsOnlyWhereSomebodyHasToAct(t *testing.T) {
	var log bytes.Buffer
	warnings := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	p := newProbeWith(t, Params{
		Seed: 740, Nodes: 2, Still: true, NoArchive: true, Log: warnings,
	}, func(p *probe) { p.join("ssd") })
	write := func(span time.Duration) {
		for ends := p.story.world.Elapsed() +
			span; p.story.world.Elapsed() < ends; p.story.world.Run(50 * time.Millisecond) {
			for _, dir := range tierDirs[1:] {
				value := fmt.Sprint("at ", p.story.world.Elapsed())
				require.Nil(t, p.put(dir+value, value, nil).Error)
			}
		}
	}
	write(time.Second)
	before := p.openVolumes()
	for range 3 {
		p.join("ssd")
	}
	p.present(4)
	write(5 * time.Second)
	require.NotSubset(t, p.openVolumes(), before, "volumes follow the workers")
	assert.Empty(t, log.String(), "the cluster has grown")

	slow := p.story.hosts[2]
	slow.node.SlowDisk(150*time.Millisecond, time.Minute)
	write(15 * time.Second)
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	require.Len(t, lines, 1, "%s", log.String())
	assert.Contains(t, lines[0], "a disk or link is much slower than the others")
	assert.Contains(t, lines[0], string(slow.name))
}
