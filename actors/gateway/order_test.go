package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// changesOfB are requests that change the path /b, some of them together with /a.
func changesOfB() map[string]proto.Message {
	const tenant = "default"
	h := &messages.Header{Request: 8}
	version := func(c *messages.ChangeVersion) proto.Message {
		return &messages.EditVersions{Header: h, Kind: &messages.EditVersions_Version{Version: c}}
	}
	return map[string]proto.Message{
		"put":          &messages.Put{Header: h, File: file("/b", 3), Body: []byte("abc")},
		"delete":       &messages.Delete{Header: h, Tenant: tenant, Path: "/b"},
		"move from it": &messages.Move{Header: h, Tenant: tenant, From: "/b", To: "/a"},
		"move onto it": &messages.Move{Header: h, Tenant: tenant, From: "/a", To: "/b", Overwrite: true},
		"compose":      &messages.Compose{Header: h, Compose: &messages.ComposeFile{File: file("/b", 3)}},
		"version":      version(&messages.ChangeVersion{Tenant: tenant, Path: "/b"}),
		"rollback": version(&messages.ChangeVersion{
			Tenant: tenant, Action: messages.ChangeVersion_ROLL_BACK,
			Steps: []*messages.ChangeVersion_Step{{Path: "/a"}, {Path: "/b"}},
		}),
	}
}

func TestWrites_ToOnePathAreCommittedInOrder(t *testing.T) {
	for firstName, first := range changesOfB() {
		for secondName, second := range changesOfB() {
			t.Run(firstName+", then "+secondName, func(t *testing.T) {
				r := newWriteRig(t)
				r.send(first)
				r.world.Run(100 * time.Millisecond)
				r.send(second)
				r.world.Run(100 * time.Millisecond)
				require.Len(t, r.commits, 1, "the second write overtook the first")
				r.outcome(r.commits[0], &messages.CommandResult{Version: 9})
				assert.Len(t, r.commits, 2, "the second write still waits")
			})
		}
	}
}
