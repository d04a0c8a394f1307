package sweep

import (
	"cmp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/mirroring"
	"tiercel/cmd/tiercel/internal/hubimport"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/httpapi/api"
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
	t.Run("that extends a release", func(t *testing.T) {
		sweep(t, operation{
			prepare: func(r *run) {
				commit := r.hub.Commit(r.repo.Name, "main", firstCommit)
				require.NoError(r.t, r.importRevision("main", hubimport.Options{Include: []string{"same"}}))
				_, err := r.client.TagRelease(r.ctx, api.TagRequest{Directory: r.dir, Name: commit, Tag: "ours"})
				require.NoError(r.t, err)
			},
			do:   func(r *run) error { return r.importRevision("main", hubimport.Options{Extend: true}) },
			want: state{firstCommit, []release{{firstCommit, true, []string{"ours"}}}},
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
			name          string
			meanwhile     func(*run) error
			extend, fails bool
		}{
			{"a release", publish, false, false},
			{"a release, during --extend", publish, true, false},
			{"plain files", put, false, true},
			{"plain files and an inactive release", func(r *run) error {
				r.hub.Commit(r.repo.Name, "v1", files{"other": "other"})
				return cmp.Or(r.importRevision("v1", hubimport.Options{}), put(r),
					r.importRevision("v1", hubimport.Options{})) // replaces nothing
			}, false, true},
		} {
			r := c.newRun()
			r.hub.Commit(r.repo.Name, "main", firstCommit)
			if tc.extend {
				require.NoError(t, r.importRevision("main", hubimport.Options{Include: []string{"same"}}))
			}
			progress := duringTransfer{call: sync.OnceFunc(func() { assert.NoError(t, tc.meanwhile(r)) })}
			err := r.importRevision("main", hubimport.Options{Extend: tc.extend, Progress: progress})
			assert.Equal(t, tc.fails, err != nil, "%s: %v", tc.name, err)
			assert.Equal(t, ours, r.observe().Plain, tc.name)
			r.close()
		}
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
	old := release{Files: firstCommit, Tags: []string{"v1"}}
	sweep(t, operation{
		prepare: func(r *run) {
			r.repo.Kind = "datasets"
			r.dir = r.repo.Directory()
			r.hub.Commit(r.repo.String(), "v1", firstCommit)
			r.hub.Commit(r.repo.String(), "main", secondCommit)
			require.NoError(r.t, r.download("v1", firstCommit))
		},
		do:         func(r *run) error { return r.download("main", secondCommit) },
		want:       state{secondCommit, []release{{secondCommit, true, []string{mirroring.MainTag}}, old}},
		background: true, costly: true,
	})
}
