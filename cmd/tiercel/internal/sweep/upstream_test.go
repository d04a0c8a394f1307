package sweep

import (
	"cmp"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/hubimport"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/internal/data/upstream"
	"tiercel/internal/data/upstream/upstreamtest"
)

// Two commits of an upstream. The mirror stores the changed file in two parts.
var (
	firstCommit  = files{"same": "same", "a.bin": "old"}
	secondCommit = files{"same": "same", "a.bin": content(1, 20<<10)}
)

type noProgress struct{}

func (noProgress) Found(_, _ int64) {}
func (noProgress) Moved(int64)      {}
func (noProgress) Done()            {}

func (r *run) importRevision(revision string, o hubimport.Options) error {
	found, err := hubimport.FromUpstream(r.ctx, r.upstream, r.repo, revision)
	require.NoError(r.t, err)
	o.Jobs, o.Progress = 1, cmp.Or[transfer.Progress](o.Progress, noProgress{})
	_, err = hubimport.Import(r.ctx, r.client, found[0], o)
	return err
}

func TestSweep_Import(t *testing.T) {
	prepare := func(r *run) {
		r.hub.Commit(r.repo.Name, "main", firstCommit)
		require.NoError(r.t, r.importRevision("main", hubimport.Options{}))
		r.hub.Commit(r.repo.Name, "main", secondCommit)
		r.hub.Commit(r.repo.Name, "v2", secondCommit)
	}
	t.Run("of main", func(t *testing.T) {
		sweep(t, operation{
			prepare: prepare, want: published(secondCommit, firstCommit),
			do: func(r *run) error { return r.importRevision("main", hubimport.Options{}) },
		})
	})
	t.Run("of a tag", func(t *testing.T) {
		sweep(t, operation{
			prepare: prepare,
			want:    state{firstCommit, []release{{secondCommit, false, []string{"v2"}}, {firstCommit, true, nil}}},
			do:      func(r *run) error { return r.importRevision("v2", hubimport.Options{}) },
		})
	})
}

// duringTransfer calls a function when an import has staged a file.
type duringTransfer struct {
	noProgress
	call func()
}

func (d duringTransfer) Done() { d.call() }

func TestImport_KeepsWhatAUserStoresDuringItsTransfer(t *testing.T) {
	ours := files{"ours": "ours"}
	publish := func(r *run) error { return r.publish("ours", ours, tiercel.PutOptions{}) }
	put := func(r *run) error { return r.put(r.dir, ours, tiercel.PutOptions{}) }
	withCluster(t, func(t *testing.T, c *cluster) {
		for _, tc := range []struct {
			name      string
			meanwhile func(*run) error
			fails     bool
		}{
			{"a release", publish, false},
			{"plain files", put, true},
			{"plain files and an inactive release", func(r *run) error {
				r.hub.Commit(r.repo.Name, "v1", files{"other": "other"})
				return cmp.Or(r.importRevision("v1", hubimport.Options{}), put(r),
					r.importRevision("v1", hubimport.Options{})) // replaces nothing
			}, true},
		} {
			r := c.newRun()
			r.hub.Commit(r.repo.Name, "main", firstCommit)
			progress := duringTransfer{call: sync.OnceFunc(func() { assert.NoError(t, tc.meanwhile(r)) })}
			err := r.importRevision("main", hubimport.Options{Progress: progress})
			assert.Equal(t, tc.fails, err != nil, "%s: %v", tc.name, err)
			assert.Equal(t, ours, r.observe().Plain, tc.name)
			r.close()
		}
	})
}

func TestImport_PublishesOnlyWhatItHasVerified(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		r := c.newRun()
		defer r.close()
		commit := files{"code.py": "good"}
		r.hub.Commit(r.repo.Name, "main", commit)
		forge := duringTransfer{call: func() {
			areas, err := r.client.Stagings(r.ctx)
			require.NoError(t, err)
			claim := tiercel.PutOptions{Meta: files{upstream.MetaID: upstreamtest.ObjectID("", "good")}}
			assert.NoError(t, r.put(areas[0], files{"code.py": "evil", "planted": ""}, claim))
		}}
		err := r.importRevision("main", hubimport.Options{Progress: forge})
		assert.Equal(t, model.ReasonExpectDigest, model.ReasonOf(err))
		require.NoError(t, r.importRevision("main", hubimport.Options{}))
		assert.Equal(t, commit, r.observe().Plain)
	})
}

// download reads a file through the mirror, and gives the fetch time to end.
func (r *run) download(revision string, commit files) error {
	body, _, err := r.send(r.request("GET", hubURL+r.dir+"resolve/"+revision+"/a.bin", ""))
	if err == nil {
		require.True(r.t, commit["a.bin"] == string(body), "the mirror has served other content")
	}
	time.Sleep(retryPause)
	return err
}

func TestSweep_Mirror(t *testing.T) {
	old, fetched := release{Files: files{"a.bin": "old"}, Tags: []string{"v1"}}, secondCommit.with(nil, "same")
	main := []string{mirroring.MainTag}
	sweep(t, operation{
		prepare: func(r *run) {
			r.repo.Kind = "datasets"
			r.dir = r.repo.Directory()
			r.hub.Commit(r.repo.String(), "v1", firstCommit)
			r.hub.Commit(r.repo.String(), "main", secondCommit)
			require.NoError(r.t, r.download("v1", firstCommit))
		},
		do:         func(r *run) error { return r.download("main", secondCommit) },
		steps:      []state{{nil, []release{{}, old}}, {nil, []release{{nil, true, main}, old}}},
		want:       state{fetched, []release{{fetched, true, main}, old}},
		background: true, costly: true,
	})
}

func TestMirror_S3ReportsNoUnfetchedFileAsMissing(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		r := c.newRun()
		defer r.close()
		r.repo.Kind = "datasets"
		r.dir = r.repo.Directory()
		pin := "@" + r.hub.Commit(r.repo.String(), "main", firstCommit)
		require.NoError(t, r.download("main", firstCommit))
		r.dir = strings.TrimSuffix(r.dir, "/")
		for key, want := range map[string]int{"/same": 409, "/typo": 404, pin + "/same": 409, pin + "/a.bin": 0} {
			_, err := r.s3("HEAD", key, "")
			failure, _ := errors.AsType[statusError](err)
			assert.Equal(t, want, failure.status, key)
		}
	})
}

// readFetched is read for a mirrored release, which cannot be listed while it is partial.
func (r *run) readFetched(c *tiercel.Client) files {
	all := files{}
	for path := range firstCommit {
		var body sink
		_, err := c.Get(r.ctx, r.dir+path, &body, tiercel.Resume{}, func(int64) {})
		if model.ReasonOf(err) != model.ReasonPartlyMirrored {
			require.NoError(r.t, err)
			all[path] = body.String()
		}
	}
	return all
}
