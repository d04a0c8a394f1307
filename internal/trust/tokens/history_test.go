package tokens_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/trust/tokens"
)

// deployment is a node whose settings change. A token is written as its name and one digit for its secret: "a1".
type deployment struct {
	t         *testing.T
	dir, file string
	live      *tokens.Live
}

func newDeployment(t *testing.T) *deployment {
	return &deployment{t: t, dir: t.TempDir(), file: filepath.Join(t.TempDir(), "tokens.yaml")}
}

func (d *deployment) write(list string) {
	var lines []string
	for token := range strings.FieldsSeq(list) {
		lines = append(lines, fmt.Sprintf("{name: %s, role: admin, cluster: true, sha256: '%s'}",
			token[:1], strings.Repeat(token[1:], 64)))
	}
	require.NoError(d.t, os.WriteFile(d.file, []byte("tokens: ["+strings.Join(lines, ", ")+"]\n"), 0o600))
}

// start starts the node with tokens, or without a token file for "none", and with a root key unless secret is empty.
func (d *deployment) start(list, secret string) string {
	d.open(list, secret)
	d.live.StartRecording()
	return d.accepted()
}

// open is a start that fails before the node serves a client.
func (d *deployment) open(list, secret string) string {
	file := ""
	if list != "none" {
		d.write(list)
		file = d.file
	}
	var root []access.Key
	if secret != "" {
		root = []access.Key{{
			Entry:  access.Entry{Name: "root", Role: model.RoleAdmin, Cluster: true},
			Access: "admin", Secret: secret + "-of-16-characters",
		}}
	}
	var err error
	d.live, err = tokens.Open(file, root...)
	require.NoError(d.t, err)
	require.NoError(d.t, d.live.Remember(d.dir, time.Now))
	return d.accepted()
}

func (d *deployment) reload(list string) string {
	d.write(list)
	_, err := d.live.Reload()
	require.NoError(d.t, err)
	return d.accepted()
}

func (d *deployment) accepted() string {
	var names []string
	for _, e := range d.live.Table().Entries() {
		names = append(names, e.Name+e.Hash.String()[:1])
	}
	for _, k := range d.live.Table().Keys() {
		names = append(names, strings.TrimSuffix(k.Secret, "-of-16-characters"))
	}
	return strings.Join(names, " ")
}

func TestHistory_ARevokedCredentialDoesNotReturn(t *testing.T) {
	d := newDeployment(t)
	require.Equal(t, "a1 b2 c3 first", d.start("a1 b2 c3", "first"))
	require.Equal(t, "a4 d3 first", d.reload("a4 d3"), "a is replaced, b is removed, and c is renamed")
	assert.Empty(t, d.live.Warnings())

	assert.Equal(t, "c3 first", d.reload("a1 b2 c3"))
	require.Len(t, d.live.Warnings(), 1)
	assert.Contains(t, d.live.Warnings()[0].Text, "rollback: a, b.")
	assert.Equal(t, "c3 second", d.start("e1 c3", "second"), "another name does not help")
	assert.Equal(t, "a5", d.start("a5", "first"), "a node that was stopped during the change")
	assert.Equal(t, "third", d.start("c3", "third"))

	text, err := os.ReadFile(filepath.Join(d.dir, tokens.HistoryFile))
	require.NoError(t, err)
	assert.NotRegexp(t, "first|1{64}", string(text))
}

func TestHistory_AMissingSettingRevokesOnlyOnRequest(t *testing.T) {
	d := newDeployment(t)
	d.start("a1", "first")
	require.Empty(t, d.start("none", ""))
	require.Equal(t, "a1 first", d.start("a1", "first"))

	d.start("a1", "")
	d.live.RevokeUnconfigured()
	require.Equal(t, "a1", d.start("a1", "first"))
	d.start("none", "second")
	d.live.RevokeUnconfigured()
	assert.Equal(t, "second", d.start("a1", "second"))
}

func TestReinstate_AcceptsOnlyTheSecretThatTheSettingsHaveNow(t *testing.T) {
	d := newDeployment(t)
	notRefused := func(names ...string) {
		assert.Equal(t, model.CodeNotFound, model.CodeOf(tokens.Reinstate(d.dir, names...)), names)
	}
	d.start("a1", "leaked")
	d.start("", "right")
	notRefused("root")
	d.start("", "typo")
	require.Empty(t, d.start("z1", "right"))
	notRefused("root", "a")
	require.NoError(t, tokens.Reinstate(d.dir, "root", "z"))
	notRefused("root")
	assert.Equal(t, "z1 right", d.reload("z1"))
	assert.Equal(t, "z1", d.start("z1", "leaked"))
}

// After a rollback, the operator deploys the right key again. They reinstate it before or after the node has read it,
// and the start may fail.
func TestReinstate_NeverRevivesTheSecretOfAnEarlierRollback(t *testing.T) {
	for steps, wantsRight := range map[string]bool{
		"reinstate start": false, "reinstate fail": false, "fail reinstate": false, "start reinstate": false,
		"fail reinstate start": true, "start reinstate fail start": true,
	} {
		d := newDeployment(t)
		d.start("", "leaked")
		d.start("", "right")
		require.Empty(t, d.start("", "leaked"))
		for step := range strings.FieldsSeq(steps) {
			switch step {
			case "reinstate":
				require.NoError(t, tokens.Reinstate(d.dir, "root"), steps)
			case "start":
				d.start("", "right")
			case "fail":
				d.open("", "right")
			}
		}
		assert.Equal(t, wantsRight, d.accepted() == "right", steps)
		assert.Empty(t, d.start("", "leaked"), steps)
	}
}

func TestHistory_AFailedStartRevokesNothing(t *testing.T) {
	d := newDeployment(t)
	d.start("a1 b2", "old")
	d.reload("a1")
	require.Equal(t, "c3 new", d.open("b2 c3", "new"))
	d.reload("c3")
	d.live.RevokeUnconfigured()
	assert.Equal(t, "a1 old", d.start("a1", "old"), "the rollback")
	assert.Equal(t, "c3 new", d.start("c3", "new"), "the corrected deployment")
}

func TestHistory_ANodeWorksWhileItCannotBeWritten(t *testing.T) {
	d := newDeployment(t)
	d.dir = filepath.Join(d.dir, "missing")
	require.Equal(t, "a1 b2", d.start("a1 b2", ""))
	d.reload("a1")
	assert.Equal(t, "a1", d.reload("a1 b2"))
	d.reload("a1")
	require.Len(t, d.live.Warnings(), 1)
	assert.Contains(t, d.live.Warnings()[0].Text, "cannot record")

	require.NoError(t, os.Mkdir(d.dir, 0o700))
	d.live.Save()
	assert.Empty(t, d.live.Warnings())
	assert.Equal(t, "a1", d.start("a1 b2", ""))
}

func TestHistory_DamageStopsAStartButNotAReload(t *testing.T) {
	d := newDeployment(t)
	d.start("a1 b2", "")
	d.reload("a1")
	damage := func() {
		require.NoError(t, os.WriteFile(filepath.Join(d.dir, tokens.HistoryFile), []byte("{"), 0o600))
	}
	damage()
	assert.Equal(t, "a1", d.reload("a1 b2"))
	damage()
	live, err := tokens.Open(d.file)
	require.NoError(t, err)
	assert.ErrorContains(t, live.Remember(d.dir, time.Now), "If you delete it")
	assert.Error(t, tokens.CheckHistory(d.dir))
}
