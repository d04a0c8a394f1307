package tiercel

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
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
