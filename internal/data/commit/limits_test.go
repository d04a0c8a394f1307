package commit

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/pending"
	"tiercel/internal/env"
	"tiercel/messages"
)

func TestDraft_StoresAGroupWhenItIsFull(t *testing.T) {
	for size, full := range map[int]int{0: groupFiles, groupBytes / 2: 2} {
		s := newStore()
		s.repo.Readable, s.files = nil, map[string]*messages.FileRow{}
		require.NoError(t, s.apply(t.Context(), func(ctx context.Context, d *Draft) error {
			for n := 1; n <= full+1; n++ {
				require.NoError(t, d.AddFile(ctx, strconv.Itoa(n), make([]byte, size)))
				require.Len(t, s.files, n/full*full)
			}
			return nil
		}))
		assert.Len(t, s.files, full+1)
	}
}

func TestDraft_LimitsDeletions(t *testing.T) {
	for length, most := range map[int]int{1: model.MaxCommitDeletions, 200: model.MaxCommitDeletionBytes / 200} {
		d, path := &Draft{}, strings.Repeat("a", length)
		d.commit.Directory = directory
		for range most {
			require.NoError(t, d.Delete(path, ""))
		}
		assert.Equal(t, model.CodeTooLarge, model.CodeOf(d.Delete(path, "")))
	}
}

func TestDraft_RejectsAReferenceAtAReservedPath(t *testing.T) {
	area := strings.TrimPrefix(model.PrivateStaging(directory+"d/", 1), directory)
	for _, path := range []string{"../f", "d/.git/f", area + "f"} {
		add := func(ctx context.Context, d *Draft) error { return d.AddReference(ctx, path, weights, nil) }
		assert.ErrorContains(t, newStore().apply(t.Context(), add), "cannot be pushed", path)
	}
}

func TestApply_ReservesMemoryForItsGroupAndItsReferences(t *testing.T) {
	for free, want := range map[int64]error{0: errRejected, groupBytes: errRejected, 2 * groupBytes: nil} {
		s := newStore()
		_, err := Apply(t.Context(), Request{
			Repo: s.repo, Read: func(ctx context.Context, d *Draft) (string, error) { return "", addWeights(ctx, d) },
			Reserve: func(bytes int64) error {
				if bytes > free {
					return errRejected
				}
				free -= bytes
				return nil
			},
		})
		assert.Equal(t, want, err)
		assert.Empty(t, s.area)
	}
}

func TestSearch_FindsAllFilesWithinItsLimitAndReturnsItsTurn(t *testing.T) {
	page := func(id pending.OID, next string) *messages.ListReply {
		return &messages.ListReply{Files: []*messages.ListedFile{{Path: directory + "f", Row: rowOf(id)}}, Next: next}
	}
	synctest.Test(t, func(t *testing.T) {
		s, turns := newStore(), credit.NewPool(env.Live{}, 1)
		s.repo.Releases.Turns, s.repo.Current.Files, s.fails["broken"] = turns, model.MaxListLimit+1, errRejected
		s.pages = map[string]*messages.ListReply{
			"current": page(emptyOID, "/2"), "current/2": page(emptyOID, "/3"), "current/3": page(weights, ""),
		}
		search := func(id pending.OID, most int) (bool, error) {
			wanted := map[pending.OID]File{emptyOID: {}, id: {}}
			err := s.repo.Search(t.Context(), wanted, most, s.repo.Current, &messages.Release{Id: "broken"})
			return wanted[id].Row != nil, err
		}
		for most, want := range map[int]bool{2: false, 3: true, 9: true} {
			found, err := search(weights, most)
			assert.NoError(t, err)
			assert.Equal(t, want, found, most)
		}
		_, err := search(pending.OID{1}, 9)
		assert.ErrorIs(t, err, errRejected)
		require.True(t, turns.Try("", 1))
		_, err = search(weights, 9)
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
	})
}

func TestRetry_RepeatsTransientFailuresUntilItsTimeout(t *testing.T) {
	for code, retries := range map[model.Code]bool{
		model.CodeOverloaded: true, model.CodeNoMaster: true, model.CodeStaleEpoch: true, model.CodeUnavailable: true,
		model.CodeInsufficientReplicas: true, model.CodeOutcomeUnknown: true, model.CodeConflict: false,
	} {
		synctest.Test(t, func(t *testing.T) {
			began, failure := time.Now(), model.Errorf(code, "step", "failed")
			err := Retry(t.Context(), env.Live{}, time.Minute, func(context.Context) error { return failure })
			assert.Equal(t, failure, err)
			assert.Equal(t, retries, time.Since(began) == time.Minute, code)
		})
	}
}
