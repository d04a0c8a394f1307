package tiercel

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

func TestPutBatch_RefusesAPathThatOccursTwice(t *testing.T) {
	server := clienttest.New(t)
	c, err := New(Options{Server: server.URL})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	_, err = c.PutBatch(t.Context(), []BatchFile{{Path: "/a"}, {Path: "/b"}, {Path: "/a"}}, model.TierUnset)
	assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err))
	assert.Zero(t, server.Count("POST"))
}

func TestHasContent_NeedsAVerifiedSHA256(t *testing.T) {
	hash := sha256.Sum256([]byte("older"))
	whole, parts := fmt.Sprintf("%x", hash), fmt.Sprintf("%x", sha256.Sum256(hash[:]))
	for _, stored := range []api.FileDetails{{SHA256: whole}, {PartsSHA256: parts}, {}} {
		for _, local := range []string{"older", "newer", "old", "older still"} {
			stored.SizeBytes, stored.ChecksumCRC32C = 5, encodeChecksum(UpdateChecksum(0, []byte(local)))
			want := local == "older" && stored.SHA256+stored.PartsSHA256 != ""
			require.Equal(t, want, HasContent(t.Context(), stored, strings.NewReader(local)), "%s, %+v", local, stored)
		}
	}
}
