package repository

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// These tests restore into a stub. They check what the command sends, and what it makes of the verdicts.

// restoreInto restores some entries as a backup.
func (s *shelf) restoreInto(c *stub, o RestoreOptions, saved ...*entry) (Restored, error) {
	done, err := s.write(1, saved...).Restore(s.t.Context(), c.client, o)
	done.Backup = ""
	return done, err
}

// mustRestore restores some entries as a backup, and returns the target, which has the notes.
func (c *stub) mustRestore(o RestoreOptions, saved ...*entry) (*shelf, Restored) {
	s := emptyShelf(c.t)
	done, err := s.restoreInto(c, o, saved...)
	require.NoError(c.t, err)
	return s, done
}

// batches returns the number of entries in each command with an action.
func (c *stub) batches(action messages.Restore_Action) (sizes []int) {
	for _, step := range c.steps {
		if step.Action == action {
			sizes = append(sizes, len(step.Entries))
		}
	}
	return sizes
}

func TestRestoring_TellsTheClusterWhatItMayReplace(t *testing.T) {
	for name, c := range map[string]struct {
		options           RestoreOptions
		prefix            string
		whole, checksKeys bool
	}{
		"everything":                {RestoreOptions{}, "/", true, true},
		"over existing files":       {RestoreOptions{Overwrite: true}, "/", true, true},
		"next to existing files":    {RestoreOptions{KeepExisting: true}, "/", false, true},
		"a tenant":                  {RestoreOptions{Scope: wholeTenant}, "/", false, false},
		"a prefix":                  {RestoreOptions{Scope: Scope{"t", "/d"}}, "/d", false, false},
		"a prefix in another place": {RestoreOptions{Scope: Scope{"t", "/d"}, Into: "/e"}, "/e", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newStub(t)
			cluster.say("COMPARE /d/unchanged", isUnchanged)
			b := emptyShelf(t).write(1, fileAt("/d/a", "aa"), fileAt("/d/copy", "aa"), fileAt("/d/unchanged", "u"))
			b.contents.ClusterVersion = 30
			progress := &meter{}
			b.Progress = progress
			_, err := b.Restore(t.Context(), cluster.client, c.options)
			require.NoError(t, err)
			for _, step := range cluster.steps {
				assert.Equal(t, []any{c.prefix, c.whole, c.options.Overwrite, uint32(30)},
					[]any{step.Prefix, step.Whole, step.Overwrite, step.ClusterVersion})
			}
			assert.Equal(t, []string{"BEGIN", "rules", "END"}, cluster.called("BEGIN", "rules", "END"))
			assert.Equal(t, c.checksKeys, len(cluster.called("keys")) == 1)
			progress.assertComplete(t, 3, 5)
		})
	}
}

func TestRestoring_FailsForAnEmptyScopeUnlessItsEntriesMayBeLost(t *testing.T) {
	for name, c := range map[string]struct {
		prefix string
		lost   bool
		err    string
	}{
		"a file":                    {"/d/a", false, ""},
		"only a rule is above it":   {"/d/mistyped", false, "has nothing in t:/d/mistyped"},
		"the list of files is lost": {"/d/a", true, ""},
	} {
		s := emptyShelf(t)
		b := s.write(1, entryOf("bucket", "/d/"), fileAt("/d/a"))
		if c.lost {
			s.spoil(b.contents.Leaves[1].Copies...)
		}
		done, err := b.Restore(t.Context(), newStub(t).client, RestoreOptions{Scope: Scope{"t", c.prefix}})
		assertError(t, c.err, err)
		assert.Equal(t, c.lost, done.Failed == 1, name)
	}
}

func TestRestoring_SendsEachSectionInOrderAndInBatchesOfLimitedSize(t *testing.T) {
	var many entries
	for i := range maxBatchEntries + 1 {
		many = append(many, fileAt(fmt.Sprint("/", i)))
	}
	huge := edited(fileAt("/a"), func(row *messages.FileRow) { row.SizeBytes = maxBatchContentBytes + 1 })
	for name, c := range map[string]struct {
		saved entries
		want  []int
	}{
		"small files":   {entries{fileAt("/a"), fileAt("/b")}, []int{2}},
		"two sections":  {entries{entryOf("bucket", "/b/"), fileAt("/b/a")}, []int{1, 1}},
		"many entries":  {many, []int{maxBatchEntries, 1}},
		"large entries": {entries{withMeta(fileAt("/a"), maxBatchBytes), fileAt("/b"), fileAt("/c")}, []int{1, 2}},
		"much content":  {entries{huge, fileAt("/b"), fileAt("/c")}, []int{1, 2}},
	} {
		cluster := newStub(t)
		cluster.mustRestore(RestoreOptions{}, c.saved...)
		assert.Equal(t, c.want, cluster.batches(messages.Restore_INSTALL), name)
		assert.NotContains(t, strings.Join(cluster.called("COMPARE", "INSTALL"), " "), "COMPARE COMPARE",
			"%s: a batch is installed before the next one is compared", name)
	}
}

func TestRestoring_PutsEntriesAtTheirDestinationsAndDropsPublicACLsThere(t *testing.T) {
	public := func(path string) *entry {
		return edited(fileAt(path), func(row *messages.FileRow) { row.Public = true })
	}
	reserved := model.RecordsDir + "d/a"
	part := Scope{"t", "/.s3/d"}
	for name, c := range map[string]struct {
		saved   string
		options RestoreOptions
		want    string
	}{
		"in place":              {"/d/a", RestoreOptions{Scope: Scope{"t", "/d"}}, "/d/a"},
		"all of a tenant":       {"/d/a", RestoreOptions{Scope: wholeTenant}, "/d/a"},
		"a directory elsewhere": {"/d/a", RestoreOptions{Scope: Scope{"t", "/d"}, Into: "/e"}, "/e/a"},
		"the same, with a slash": {
			"/d/a", RestoreOptions{Scope: Scope{"t", "/d"}, Into: "/", IntoDirectory: true}, "/a",
		},
		"a file under a new name": {"/d/a", RestoreOptions{Scope: Scope{"t", "/d/a"}, Into: "/e"}, "/e"},
		"a file into a directory": {
			"/d/a", RestoreOptions{Scope: Scope{"t", "/d/a"}, Into: "/e", IntoDirectory: true}, "/e/a",
		},
		"a reserved path":               {reserved, RestoreOptions{}, "/lost+found/.s3/d/a"},
		"a reserved prefix":             {reserved, RestoreOptions{Scope: part}, reserved},
		"a reserved prefix elsewhere":   {reserved, RestoreOptions{Scope: part, Into: "/e"}, "/e/a"},
		"a tenant into a reserved path": {"/d/a", RestoreOptions{Scope: wholeTenant, Into: "/.s3"}, reserved},
	} {
		cluster := newStub(t)
		cluster.mustRestore(c.options, public(c.saved))
		require.Equal(t, c.want, labels(cluster.installed), name)
		assert.Equal(t, c.want == c.saved, cluster.installed[0].GetFile().Attributes.Public, name)
	}
}

func TestRestoring_RevivesNoACLThatOnlyTheSavedBucketIgnored(t *testing.T) {
	for verdict, public := range map[messages.RestoreVerdict]bool{
		messages.RestoreVerdict_RESTORE_DONE: true, messages.RestoreVerdict_RESTORE_EXISTS: false,
	} {
		bucket := entryOf("bucket", "/d/")
		bucket.GetBucket().Ownership = guard.OwnerEnforced
		bucket.GetBucket().Policy = `{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}`
		cluster := newStub(t)
		cluster.say("INSTALL "+labels(entries{bucket}), verdict)
		file := edited(fileAt("/d/a"), func(row *messages.FileRow) { row.Public = true })
		s, done := cluster.mustRestore(RestoreOptions{Scope: wholeTenant}, bucket, file)
		assert.Equal(t, public, cluster.installed[len(cluster.installed)-1].GetFile().Attributes.Public, verdict)
		assert.Equal(t, public, done.Private == 0, verdict)
		assert.Equal(t, !public, strings.Contains(fmt.Sprint(s.notes), "has a Deny"), verdict)
	}
}

func TestRestoring_APartNamesItsSettingsAndAddsNoneThatReachFurther(t *testing.T) {
	cluster := newStub(t)
	s, _ := cluster.mustRestore(RestoreOptions{Scope: Scope{"t", "/logs"}},
		entryOf("lifecycle", "/logs"), entryOf("lifecycle", "/logs/"))
	require.Len(t, cluster.installed, 1)
	assert.Equal(t, "/logs/", cluster.installed[0].Path)
	assert.Regexp(t, "also applies outside of /logs/(?s:.*)/logs/ is restored", s.takeNotes())

	cluster, quota := newStub(t), entryOf("quota", "")
	quota.GetQuota().Bytes = new(int64(10))
	cluster.quotas = []api.Quota{{UsedBytes: 11}}
	s, _ = cluster.mustRestore(RestoreOptions{Scope: wholeTenant}, quota)
	assert.Contains(t, s.takeNotes(), "the tenant is above it")
}

func TestRestoring_ElsewhereBringsOnlyFilesReleasesAndReservedRefs(t *testing.T) {
	binding := entryOf("binding", "/m/")
	binding.GetBinding().Ref = "v0"
	child := releaseAt("/m/", "v2", false)
	child.GetRelease().Parent = "v1"
	cluster := newStub(t)
	cluster.mustRestore(RestoreOptions{Scope: wholeTenant, Into: "/e"},
		append(slices.DeleteFunc(oneOfEach(), func(e *entry) bool { return e.GetBinding() != nil }), binding, child)...)
	require.Equal(t, "binding /e/m/, /e/m/d/a, v1:/e/m/d/a, /e/m/@v1*, /e/m/@v2", labels(cluster.installed))
	assert.Empty(t, cluster.called("quotas"))
	assert.Equal(t, "/e/m/", cluster.installed[2].GetFile().Release.Directory)
	assert.Equal(t, model.CommitID("/e/m/", "digest of v1", "", ""), cluster.installed[4].GetRelease().Parent)
}

func TestRestoring_SkipsTheCredentialsOfAPrincipalWhoseNameIsTaken(t *testing.T) {
	for name, c := range map[string]struct {
		verdict messages.RestoreVerdict
		want    string
	}{
		"the principal is new":       {isDone, "access ann, access of ann, access of bob"},
		"the cluster has it already": {isUnchanged, "access of ann, access of bob"},
		"another one has its name":   {isTaken, "access of bob"},
	} {
		cluster := newStub(t)
		cluster.say("INSTALL access ann", c.verdict)
		cluster.mustRestore(RestoreOptions{Scope: wholeTenant, Overwrite: true}, accessEntry(principalRow("ann")),
			accessEntry(tokenRow("of ann", "ann")), accessEntry(tokenRow("of bob", "bob")))
		assert.Equal(t, c.want, labels(cluster.installed), name)
	}
}

func TestRestoring_ReplacesTheLimitsOfATenantOnlyWithOverwrite(t *testing.T) {
	saved := api.Quota{Tenant: "t", LimitBytes: new(int64(1))}
	bytes := api.Quota{LimitBytes: new(int64(2))}
	count := api.Quota{LimitFiles: new(int64(2))}
	for name, c := range map[string]struct {
		existing, want api.Quota
		overwrite      bool
		fault          error
		note           string
	}{
		"no limits":                 {want: saved, note: "remove it again"},
		"the saved limit":           {existing: saved, want: saved},
		"another limit on bytes":    {existing: bytes, want: bytes, note: "which was kept"},
		"a limit on files":          {existing: count, want: count, note: "which was kept"},
		"with overwrite":            {existing: count, overwrite: true, want: saved, note: "remove it again"},
		"the licence has no quotas": {fault: rejection(model.CodeLicenseDenied), note: "is not restored"},
	} {
		cluster := newStub(t)
		cluster.quotas = []api.Quota{c.existing}
		cluster.faults["quotas"] = []error{nil, c.fault}
		quota := entryOf("quota", "/")
		quota.GetQuota().Bytes = saved.LimitBytes
		s, _ := cluster.mustRestore(RestoreOptions{Scope: wholeTenant, Overwrite: c.overwrite}, quota)
		assert.Equal(t, []api.Quota{c.want}, cluster.quotas, name)
		s.assertNote(c.note)
	}
}

func TestRestoring_CountsAndExplainsEachVerdict(t *testing.T) {
	file := fileAt("/a", "aa")
	v1 := releaseAt("/m/", "v1", false)
	bucket := entryOf("bucket", "/b/")
	written := Tally{Files: 1, Bytes: 2}
	for name, c := range map[string]struct {
		saved   *entry
		verdict messages.RestoreVerdict
		want    Restored
		note    string
	}{
		"a new file":                 {file, isDone, Restored{Tally: written}, ""},
		"a file without its lock":    {file, isAdapted, Restored{Tally: written, Unlocked: 1}, ""},
		"an equal file":              {file, isUnchanged, Restored{Tally: Tally{Unchanged: 1}}, ""},
		"a different file":           {file, isTaken, Restored{Tally: Tally{Kept: 1}}, "which was kept"},
		"a refused file":             {file, isRefused, Restored{Tally: Tally{Failed: 1}}, "t:/a is not restored"},
		"a refused reserved file":    {fileAt("/.s3/a"), isRefused, Restored{Tally: Tally{Failed: 1}}, "with --into"},
		"no versioning":              {oldVersionAt("/a", "a"), isUnversioned, Restored{Unversioned: 1}, ""},
		"a new release":              {v1, isDone, Restored{Releases: 1}, ""},
		"a linked release":           {v1, isAdapted, Restored{Releases: 1}, "in a linked directory"},
		"a different release":        {v1, isTaken, Restored{Tally: Tally{Kept: 1}}, "another release has its name"},
		"a token":                    {accessEntry(tokenRow("ci", "ann")), isDone, Restored{Credentials: 1}, ""},
		"a principal":                {accessEntry(principalRow("ann")), isDone, Restored{}, ""},
		"a new bucket":               {bucket, isDone, Restored{}, ""},
		"an equal bucket":            {bucket, isUnchanged, Restored{}, ""},
		"a different bucket":         {bucket, isTaken, Restored{}, "which was kept"},
		"a public bucket over files": {bucket, isAdapted, Restored{}, "public access blocked"},
		"weaker settings":            {settingsEntry(), isTaken, Restored{}, "protect files less"},
		"too few hosts":              {settingsEntry(), isAdapted, Restored{}, "lacks the hosts"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newStub(t)
			cluster.say("INSTALL "+label(c.saved), c.verdict)
			cluster.say("INSTALL /lost+found"+label(c.saved), c.verdict)
			s, done := cluster.mustRestore(RestoreOptions{}, c.saved)
			assert.Equal(t, c.want, done)
			s.assertNote(c.note)
		})
	}
}

func TestRestoring_CountsTheFilesThatTheDestinationHasChanged(t *testing.T) {
	cluster := newStub(t)
	cluster.tamper = func(call string, answer *messages.BackupAnswer) {
		if call == "INSTALL" {
			answer.Result.Id = 1
			answer.Result.Details = map[string]string{string(guard.Retained): "11", string(guard.Private): "01"}
		}
	}
	_, done := cluster.mustRestore(RestoreOptions{}, fileAt("/a"), fileAt("/b"))
	assert.Equal(t, Restored{Tally: Tally{Files: 2}, Retained: 2, Private: 1, Paused: true}, done)
}

func TestRestoring_ContinuesAfterSomeErrorsOfTheCluster(t *testing.T) {
	because := func(reason string) error { return rejection(model.CodeConflict).With(model.DetailReason, reason) }
	ended := because("restore_ended")
	for name, c := range map[string]struct {
		call      string
		faults    []error
		begins    int
		note, err string
	}{
		"a key is missing":           {"keys", []error{rejection(model.CodeInvalidArgument)}, 1, "no such key", ""},
		"it may not ask for keys":    {"keys", []error{rejection(model.CodePermissionDenied)}, 1, "", "rejected"},
		"an equal restore has ended": {"COMPARE", []error{ended}, 2, "", ""},
		"it has dropped a part":      {"INSTALL", []error{because("restored_content")}, 2, "", ""},
		"the upload is gone":         {"store", []error{because(model.ReasonNoMultipart)}, 2, "", ""},
		"it is gone every time": {
			"COMPARE", slices.Repeat([]error{ended}, maxReopenings+1), maxReopenings + 1, "", "rejected",
		},
		"another conflict": {"INSTALL", []error{because("other")}, 1, "", "rejected"},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			cluster := newStub(t)
			cluster.faults[c.call] = c.faults
			done, err := s.restoreInto(cluster, RestoreOptions{}, fileAt("/a", "a"))
			assertError(t, c.err, err)
			assert.Equal(t, c.err == "", done.Files == 1)
			assert.Len(t, cluster.called("BEGIN"), c.begins)
			assert.Equal(t, c.err == "", len(cluster.called("END")) == 1, "the upload stays for the next run")
			s.assertNote(c.note)
		})
	}
}

func TestRestoring_EndsAtAResponseThatDoesNotMatchItsCall(t *testing.T) {
	for name, c := range map[string]struct {
		call   string
		tamper func(*messages.BackupAnswer) // nil: the response is malformed
	}{
		"no result":              {"COMPARE", func(a *messages.BackupAnswer) { a.Result = nil }},
		"too many verdicts":      {"INSTALL", func(a *messages.BackupAnswer) { a.Result.Verdicts = []byte{0, 0} }},
		"no verdict on a part":   {"FIND", func(a *messages.BackupAnswer) { a.Result.Verdicts = nil }},
		"no outcome of a record": {"store", func(a *messages.BackupAnswer) { a.Pieces = nil }},
		"malformed verdicts":     {"INSTALL", nil},
		"malformed parts":        {"FIND", nil},
		"malformed outcomes":     {"store", nil},
	} {
		cluster := newStub(t)
		if c.tamper == nil {
			cluster.faults[c.call] = []error{errTrailingByte}
		}
		cluster.tamper = func(call string, answer *messages.BackupAnswer) {
			if call == c.call && c.tamper != nil {
				c.tamper(answer)
			}
		}
		done, err := emptyShelf(t).restoreInto(cluster, RestoreOptions{}, fileAt("/a", "a"))
		assert.Error(t, err, name)
		assert.Zero(t, done.Files, name)
	}
}

func TestRestoring_PausesBeforeItRepeatsACommandThatHasDecidedNothing(t *testing.T) {
	runWithFakeClock(t, "a release is being published", func(t *testing.T) {
		cluster := newStub(t)
		cluster.tamper = func(call string, answer *messages.BackupAnswer) {
			if call == "COMPARE" && len(cluster.batches(messages.Restore_COMPARE)) == 1 {
				answer.Result.Verdicts = nil
			}
		}
		start := time.Now()
		_, done := cluster.mustRestore(RestoreOptions{}, fileAt("/a"), fileAt("/b"), fileAt("/c"))
		assert.Equal(t, busyPause, time.Since(start))
		assert.Equal(t, []int{3, 1, 2}, cluster.batches(messages.Restore_COMPARE))
		assert.EqualValues(t, 3, done.Files)
	})
}
