package catalog_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/catalog"
	"tiercel/messages"
)

func TestRefuseAsked_LetsOtherNodesLogOnlyWhatGatewaysAskFor(t *testing.T) {
	allowed := map[string]bool{}
	for name, cmd := range extremes() {
		if catalog.RefuseProposal(cmd) == "" {
			kind, _, _ := strings.Cut(name, " ")
			allowed[kind] = true
		}
	}
	assert.Equal(t, []string{
		"abort_upload", "ack_audit", "barrier",
		"change_access", "change_bucket", "change_key", "change_link", "change_multipart",
		"change_release", "change_version", "commit_upload", "compose_file", "delete_file", "mark_encrypted",
		"move_directory", "move_file", "open_session", "put_file", "replace_record", "restore", "set_encoding",
		"set_lifecycle", "set_versioning", "set_xet_entry", "stage_extents",
	},
		slices.Sorted(maps.Keys(allowed)))
}

func TestRefuseAsked_KeepsOutWhatWouldStopEveryCatalog(t *testing.T) {
	assert.Contains(t, catalog.RefuseProposal(&messages.Command{}), "upgrade its node")
	assert.Contains(t, catalog.RefuseProposal(nil), "upgrade its node")
	assert.Contains(t, catalog.RefuseProposal(checkHash(9, make([]byte, 16))), "the master's own")
}
