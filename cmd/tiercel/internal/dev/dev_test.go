package dev

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/trust/tokens"
)

func TestExplain_NamesTheFilesOfASecuredCluster(t *testing.T) {
	dir := t.TempDir()
	made, err := secure(dir, 1)
	require.NoError(t, err)
	said := func(s *secured) string {
		var out bytes.Buffer
		c := &cluster{
			opt: Options{Dir: dir, Out: &out}, ports: []ports{{HTTP: 1, RPC: 2}}, secured: s, outMu: new(sync.Mutex),
		}
		c.explain()
		return out.String()
	}
	file := filepath.Join(dir, "tokens.yaml")
	for _, want := range []string{
		"token-file create --file " + file, "token-file ls --file " + file,
		"token-file revoke me --file " + file,
		"TIERCEL_TLS_CA=" + filepath.Join(dir, "certs", "ca.crt"),
		"TIERCEL_TOKEN=$(cat " + filepath.Join(dir, "admin.token") + ")", "https://127.0.0.1:1",
	} {
		assert.Contains(t, said(made), want)
	}
	table, err := tokens.Read(file)
	require.NoError(t, err, "it is there, as it says")
	assert.Equal(t, model.Principal{
		Name: "admin", Role: model.RoleAdmin,
		Source: model.SourceFile, Credential: "admin",
	}, table.Entries()[0].Principal())

	_, err = secure(dir, 1)
	require.NoError(t, err)
	assert.Contains(t, said(made), "env $(cat "+made.s3Key()+")")
	key, err := os.ReadFile(made.s3Key())
	require.NoError(t, err)
	assert.Contains(t, string(key), "AWS_SECRET_ACCESS_KEY="+table.Keys()[0].Secret, "a second start keeps the key")

	open := said(nil)
	assert.NotContains(t, open, "token", "nobody needs one")
	assert.Contains(t, open, "does not have the default port 8880")
	assert.NotContains(t, open, "%!")
	assert.NotContains(t, said(made), "%!")
}

func TestSecure_FinishesWhatAStartThatWasCutShortHasBegun(t *testing.T) {
	dir := t.TempDir()
	made, err := secure(dir, 1)
	require.NoError(t, err)
	secret, err := os.ReadFile(made.admin)
	require.NoError(t, err)
	before, err := tokens.Read(made.tokens)
	require.NoError(t, err)

	require.NoError(t, os.Remove(made.tokens))
	_, err = secure(dir, 1)
	require.NoError(t, err)
	again, err := os.ReadFile(made.admin)
	require.NoError(t, err)
	assert.Equal(t, secret, again)
	after, err := tokens.Read(made.tokens)
	require.NoError(t, err)
	assert.Equal(t, before.Entries(), after.Entries(), "the same secret is let in")

	require.NoError(t, os.Remove(made.admin))
	_, err = secure(dir, 1)
	assert.Equal(t, model.CodeConflict, model.CodeOf(err))
	assert.ErrorContains(t, err, "token-file create --file "+made.tokens)

	require.NoError(t, os.Remove(made.tokens))
	require.NoError(t, os.WriteFile(made.admin, []byte("no token\n"), 0o600))
	_, err = secure(dir, 1)
	assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err))
}

func TestChoosePorts_TheFirstNodeGetsThePreferredPortWhenItIsFree(t *testing.T) {
	dir := t.TempDir()
	other, err := net.Listen("tcp", address(0))
	require.NoError(t, err)
	preferred := ports{HTTP: other.Addr().(*net.TCPAddr).Port}
	taken, err := choosePorts(dir, 2, preferred)
	require.NoError(t, err)
	assert.NotEqual(t, preferred.HTTP, taken[0].HTTP)

	require.NoError(t, other.Close())
	free, err := choosePorts(dir, 2, preferred)
	require.NoError(t, err)
	assert.Equal(t, preferred.HTTP, free[0].HTTP)
	assert.Equal(t, []int{taken[0].RPC, taken[1].RPC}, []int{free[0].RPC, free[1].RPC})
}

func TestCheckFormat_FindsANodeInEachLayout(t *testing.T) {
	for _, node := range []string{".", "node-2", "site-b/node-1"} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "VERSION"), []byte("2.0\n"), 0o600))
		require.NoError(t, checkFormat(dir), "the VERSION of a project")
		require.NoError(t, os.MkdirAll(filepath.Join(dir, node, "volumes"), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, node, "VERSION"), []byte("1\n"), 0o600))
		assert.Equal(t, model.ReasonFormat, model.ReasonOf(checkFormat(dir)), node)
	}
}
