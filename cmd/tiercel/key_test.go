package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/trust/tokens"
)

func TestKey_IsMadeListedAndRevokedBesideTokens(t *testing.T) {
	c := newShell(t)
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	c.must("token", "create", "--file", file, "--name", "ops", "--role", "admin", "--cluster")
	var made struct {
		AccessKey string `json:"access_key"`
		SecretKey string `json:"secret_key"`
	}
	require.NoError(t,
		json.Unmarshal([]byte(c.must("key", "create", "--file", file, "--name", "backup", "--role", "read-write",
			"--tenant", "acme", "-o", "json")), &made))
	table, err := tokens.Read(file)
	require.NoError(t, err)
	secret, who, err := table.Key(made.AccessKey, time.Now())
	require.NoError(t, err)
	assert.Equal(t, made.SecretKey, secret)
	assert.Equal(t, "acme", who.Tenant)
	assert.Len(t, table.Entries(), 1, "the token is there still")
	info, err := os.Stat(file)
	require.NoError(t, err)
	assert.EqualValues(t, 0o600, info.Mode().Perm())

	list := c.must("key", "list", "--file", file)
	assert.Contains(t, list, made.AccessKey)
	assert.NotContains(t, list, made.SecretKey)
	assert.Equal(t, cli.ExitFailed,
		c.run("key", "create", "--file", file, "--name", "backup", "--role", "read-only", "--cluster").status,
		"the name is taken")
	assert.Equal(t, cli.ExitUsage,
		c.run("key", "create", "--file", file, "--name", "other", "--role", "read-only").status)

	require.NoError(t, os.Chmod(file, 0o644))
	_, err = tokens.Read(file)
	require.ErrorContains(t, err, "chmod 600")
	require.NoError(t, os.Chmod(file, 0o600))
	c.must("key", "revoke", "backup", "--file", file)
	table, err = tokens.Read(file)
	require.NoError(t, err)
	_, _, err = table.Key(made.AccessKey, time.Now())
	require.Error(t, err)
}

func TestTokenFile_NamesTheCommandThatANewcomerMeans(t *testing.T) {
	c := newShell(t)
	assert.Contains(t, c.run("token", "create", "laptop").stderr, "'tiercel access token create'")
	assert.Contains(t, c.run("key", "create", "laptop").stderr, "'tiercel access key create'")
	assert.Contains(t, c.run("token", "ls").stderr, "'tiercel access token ls'")
}

func TestTokenFile_KeepsGrantsAndSaysWhatItDoesNotRevoke(t *testing.T) {
	c := newShell(t)
	for _, kind := range []string{"token", "key"} {
		file := "--file=" + filepath.Join(t.TempDir(), "tokens.yaml")
		revoke := func(works bool) {
			o := c.run(kind, "revoke", "a", file)
			assert.Equal(t, works, o.status == 0)
			assert.Contains(t, o.stderr, "tiercel access "+kind+" revoke a")
		}
		revoke(false)
		c.must(kind, "create", file, "--name=a", "--principal=p", "--tenant=acme", "--grant=read,write:/a:b,c/")
		assert.Contains(t, c.must(kind, "list", file, "-o", "json"),
			`"principal":"p","role":"","grants":[{"prefix":"/a:b,c/","actions":["read","write"]}]`)
		revoke(true)
		revoke(false)
	}
}
