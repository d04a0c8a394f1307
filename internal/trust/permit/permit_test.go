package permit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

func nobody() api.AuditRecord { return api.AuditRecord{} }

// watchAll returns a log that appends a line for each record.
func watchAll(lines *[]string) Log {
	return Log{
		Watched: func(string, string, bool) model.Actions { return model.FileActions },
		Write:   func(a api.AuditRecord) { *lines = append(*lines, a.Affected+a.Subject+" "+a.Outcome) },
	}
}

func read(path string, tree bool) Use {
	return Use{Path: path, Tree: tree, Actions: model.ActionRead, Content: true, Allowed: true}
}

var released = release.FilePath(&messages.Release{Directory: "/m/", Id: "1", Key: "1"}, "/m/f")

func TestPermit_CoversOnlyTheContentThatWasAllowed(t *testing.T) {
	denied, listed, written := read("/m/f", false), read("/m/f", false), read("/m/f", false)
	denied.Allowed, listed.Content, written.Actions = false, false, model.ActionWrite
	for _, c := range []struct {
		use    Use
		stored string
		covers bool
	}{
		{read("/m/f", false), "/m/f", true}, {read("/m/f", false), released, true},
		{read("/m/f", false), "/m/f2", false}, {read("/m/g", false), released, false},
		{read("/m/", true), released, true}, {read("/m/", true), "/m2/f", false},
		{read("/m/", false), "/m/" + model.DirectoryMarker, true}, {read("/m/", false), "/m/f", false},
		{denied, "/m/f", false}, {listed, "/m/f", false}, {written, "/m/f", false},
	} {
		p, err := Log{}.Issue(c.use, nobody)
		require.NoError(t, err)
		assert.Equal(t, c.covers, p.Check(c.stored) == nil, "%+v for %s", c.use, c.stored)
		assert.Equal(t, c.covers, p.Shared(c.stored, &messages.FileRow{}) != nil)
	}
	assert.Error(t, Pushed("t", "/m/f").Check("/m/f"))
}

func TestIssue_GivesNoPermitWithoutItsRecord(t *testing.T) {
	var lines []string
	log := watchAll(&lines)
	log.Admit = func(api.AuditRecord) error { return assert.AnError }
	p, err := log.Issue(read("/m/f", false), nobody)
	require.ErrorIs(t, err, assert.AnError)
	assert.Zero(t, p)
	assert.Empty(t, lines)
}

func TestTree_RecordsEachFileUnderThePathThatUsersSee(t *testing.T) {
	var lines []string
	tree := watchAll(&lines).Defer(read("/m/", true), nobody())
	p, err := tree.File(released)
	require.NoError(t, err)
	require.NoError(t, p.Check(released))
	require.Error(t, p.Check("/m/g"))
	_, err = tree.File("/other/f")
	require.Error(t, err)
	assert.Equal(t, []string{"/m/f allowed"}, lines)
}

func TestExports_RecordEachPrefixOnceAMinuteForEachCredential(t *testing.T) {
	var lines []string
	var x Exports
	for _, c := range []struct {
		token           string
		second, records int
	}{{"a", 0, 2}, {"a", 59, 0}, {"b", 59, 2}, {"a", 60, 2}} {
		lines = nil
		caller := api.AuditRecord{Name: c.token, At: time.Unix(int64(c.second), 0)}
		require.NoError(t, x.Record(watchAll(&lines), []Prefix{{"acme", "/m/"}, {"umbrella", "/"}}, caller))
		assert.ElementsMatch(t, []string{"acme/m/ allowed", "umbrella/ allowed"}[:c.records], lines, "%+v", c)
	}
}
