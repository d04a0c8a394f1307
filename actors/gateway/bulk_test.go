package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/release"
	"tiercel/messages"
)

func patient() *messages.Header { return &messages.Header{Request: 8, BudgetMs: 30_000} }

// complete sends a bulk command that changes one path.
func (r *writeRig) complete(path string) { r.completeAs("", path) }

func (r *writeRig) completeAs(principal, path string) {
	h := patient()
	h.Principal = principal
	m := &messages.ComposeFile{File: file(path, 3)}
	for range 101 {
		m.Parts = append(m.Parts, &messages.ComposePart{})
	}
	r.send(&messages.Compose{Header: h, Compose: m})
	r.world.Run(100 * time.Millisecond)
}

// applyNewest answers the newest command, and returns the path of the file that it composes.
func (r *writeRig) applyNewest() string {
	require.NotEmpty(r.t, r.commits)
	c := r.commits[len(r.commits)-1]
	r.outcome(c, &messages.CommandResult{Version: 9})
	return c.GetComposeFile().GetFile().GetPath()
}

func TestBulk_TheTimeWithoutAMasterDoesNotCountAsOverload(t *testing.T) {
	r := newWriteRig(t)
	r.complete("/a")
	r.complete("/b")
	r.inject(nobody(1))
	r.world.Run(maxBulkWait + time.Second)
	r.inject(masterOf(2))
	r.world.Run(time.Second)
	require.Empty(t, r.received)
	assert.Equal(t, "/a", r.applyNewest())
	assert.Equal(t, "/b", r.applyNewest())
}

func TestBulk_ASlowPutDelaysOnlyTheCommandsOfItsPath(t *testing.T) {
	r := newWriteRig(t)
	r.mute = true
	r.send(&messages.Put{Header: patient(), File: file("/a", 3), Body: []byte("abc")})
	r.world.Run(100 * time.Millisecond)
	r.complete("/a")
	r.complete("/b")
	require.Equal(t, "/b", r.applyNewest())
	r.world.Run(maxBulkWait + time.Second)
	require.Len(t, r.received, 1, "waiting for a put is not overload")
	r.inject(appended(r.appends[len(r.appends)-1]))
	r.world.Run(100 * time.Millisecond)
	assert.Empty(t, r.applyNewest(), "the put")
	assert.Equal(t, "/a", r.applyNewest())
}

func TestBulk_OverloadRejectsOnlyCommandsThatHaveNotBegun(t *testing.T) {
	r := newWriteRig(t)
	r.complete("/a")
	for _, continues := range []string{"", release.Hash("v1")} {
		r.send(&messages.EditVersions{Header: patient(), Kind: &messages.EditVersions_Release{
			Release: &messages.ChangeRelease{
				Tenant: file("/a", 0).Tenant, Action: messages.ChangeRelease_PUBLISH, Directory: "/m/", Name: "v1",
				Continues: continues,
			},
		}})
	}
	r.world.Run(maxBulkWait + time.Second)
	require.Len(t, r.received, 1)
	r.applyNewest()
	assert.NotEmpty(t, r.commits[len(r.commits)-1].GetChangeRelease().GetContinues())
}

func TestBulk_PrincipalsTakeTurns(t *testing.T) {
	r := newWriteRig(t)
	for _, path := range []string{"/a1", "/a2", "/a3", "/b1", "/b2", "/c1"} {
		r.completeAs(path[1:2], path)
	}
	for _, want := range []string{"/a1", "/b1", "/c1", "/a2", "/b2", "/a3"} {
		assert.Equal(t, want, r.applyNewest())
	}
}
