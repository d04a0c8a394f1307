package multipart

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// pagedStore lists two files a page, and answers every delete with deleteErr.
type pagedStore struct {
	paths              []string
	listErr, deleteErr error
	deletes            atomic.Int32
}

func (s *pagedStore) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	page := &messages.ListReply{}
	if !req.Header.CheckedOnly {
		return page, nil // a node that is behind
	}
	for _, path := range s.paths {
		if path <= req.After || !strings.HasPrefix(path, req.Prefix) {
			continue
		}
		if n := len(page.Files); n == min(2, int(req.Limit)) {
			page.Next = page.Files[n-1].Path
			break
		}
		page.Files = append(page.Files, &messages.ListedFile{Path: path, Row: &messages.FileRow{Version: 1}})
	}
	return page, s.listErr
}

func (s *pagedStore) Delete(context.Context, string, string, *messages.Conditions) (*messages.CommandResult, error) {
	s.deletes.Add(1)
	return nil, s.deleteErr
}

// hundredParts fills a store with the parts of an upload, and with one of another upload whose name begins alike.
func hundredParts(s *pagedStore) Parts {
	p := Parts{Store: s, Upload: "u"}
	for i := range int32(100) {
		s.paths = append(s.paths, p.Path(i+1))
	}
	s.paths = append(s.paths, Parts{Upload: "u2"}.Path(1))
	return p
}

func TestList_JoinsPagesUpToTheLimit(t *testing.T) {
	p := hundredParts(&pagedStore{})
	for behind, want := range map[int32]int{0: 5, 1: 5, 95: 5, 97: 3} {
		parts, more, err := p.List(t.Context(), behind, 5)
		require.NoError(t, err)
		require.Len(t, parts, want)
		assert.Equal(t, p.Path(behind+1), parts[0].Path)
		assert.Equal(t, behind < 95, more)
	}
}

func TestRemove_SkipsMissingPartsAndStopsAtAFailure(t *testing.T) {
	gone := &pagedStore{deleteErr: model.Errorf(model.CodeNotFound, "delete", "it has expired")}
	require.NoError(t, hundredParts(gone).Remove(t.Context()))
	assert.EqualValues(t, 100, gone.deletes.Load())

	failing := &pagedStore{deleteErr: assert.AnError}
	require.ErrorIs(t, hundredParts(failing).Remove(t.Context()), assert.AnError)
	assert.Less(t, int(failing.deletes.Load()), 100)

	require.ErrorIs(t, hundredParts(&pagedStore{listErr: assert.AnError}).Remove(t.Context()), assert.AnError)
}
