package tiercel

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

func TestList_PagesThroughEverythingInOrder(t *testing.T) {
	s := clienttest.New(t)
	s.PageLimit = 2
	for _, p := range []string{"/a/1", "/a/2", "/a/b/1", "/a/b/2", "/a.txt", "/c d/ü", "/z"} {
		s.Store(p, p)
	}
	failing(s, http.MethodGet, clienttest.Fault{}, clienttest.Fault{ResetFirst: true},
		clienttest.Fault{Status: 503, Code: "no_master"})
	c := newClient(t, s, time.Minute)
	names := func(prefix, delimiter string) (out []string) {
		for e, err := range c.List(t.Context(), prefix, delimiter) {
			require.NoError(t, err)
			out = append(out, e.name())
		}
		return out
	}
	assert.Equal(t, []string{"/a.txt", "/a/1", "/a/2", "/a/b/1", "/a/b/2", "/c d/ü", "/z"}, names("", ""))
	assert.Equal(t, []string{"/a.txt", "/a/", "/c d/", "/z"}, names("/", "/"))
	assert.Equal(t, []string{"/a/1", "/a/2", "/a/b/"}, names("/a/", "/"))
	assert.Empty(t, names("/nothing", ""))
}

func TestDelete_IsDoneWhenOnlyTheAnswerWasLost(t *testing.T) {
	s := clienttest.New(t)
	s.Store("/x", "hello")
	failing(s, http.MethodDelete, clienttest.Fault{ResetAfter: true})
	c := newClient(t, s, time.Minute)
	require.NoError(t, c.Delete(t.Context(), "/x"))
	assert.Empty(t, s.Files())
	failing(s, http.MethodDelete, clienttest.Fault{Status: 503, Code: "no_master"})
	assert.Equal(t, model.CodeNotFound, model.CodeOf(c.Delete(t.Context(), "/x")),
		"a plain refusal before hides no deletion")
}

func TestMove_IsNeverRepeatedWhenItMayHaveBeenDone(t *testing.T) {
	s := clienttest.New(t)
	c := newClient(t, s, time.Minute)
	s.Store("/x", "hello")
	failing(s, http.MethodPost, clienttest.Fault{ResetAfter: true})
	err := c.Move(t.Context(), "/x", "/y", false)
	assert.Equal(t, model.CodeOutcomeUnknown, model.CodeOf(err))
	assert.Contains(t, Message(err), "look with List")
	assert.Equal(t, 1, s.Count("POST"))

	failing(s, http.MethodPost, clienttest.Fault{Status: 503, Code: "no_master"})
	require.NoError(t, c.Move(t.Context(), "/y", "/z", false), "it certainly was not done, so it is repeated")
	assert.Equal(t, map[string]string{"/z": "hello"}, s.Files())
	require.NoError(t, c.Copy(t.Context(), "/z", "/y", 5, false))
	assert.Equal(t, model.CodeConflict, model.CodeOf(c.Copy(t.Context(), "/z", "/y", 5, false)))
	require.NoError(t, c.Copy(t.Context(), "/z", "/y", 5, true))
}
