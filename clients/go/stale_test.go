package tiercel

import (
	"archive/tar"
	"bytes"
	"context"
	"iter"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

// withoutMaster returns a server that has the file /x and marks every response as unchecked.
func withoutMaster(t *testing.T) *clienttest.Server {
	s := clienttest.New(t)
	_, err := newClient(t, s, time.Minute).Put(t.Context(), "/x", BytesSource([]byte("old")), PutOptions{})
	require.NoError(t, err)
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Unchecked: true} }
	return s
}

func staleClient(t *testing.T, o Options) *Client {
	o.BackOff, o.StaleTimeout = time.Millisecond, 20*time.Millisecond
	c, err := New(o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func errorOf[T any](_ T, err error) error { return err }

func firstError[T any](items iter.Seq2[T, error]) error {
	for _, err := range items {
		if err != nil {
			return err
		}
	}
	return nil
}

func TestUncheckedReads_FailUnlessAllowed(t *testing.T) {
	ctx := context.Background()
	for name, read := range map[string]func(*Client) error{
		"get":    func(c *Client) error { return errorOf(c.Get(ctx, "/x", &memorySink{}, Resume{}, nil)) },
		"head":   func(c *Client) error { return errorOf(c.Head(ctx, "/x")) },
		"list":   func(c *Client) error { return firstError(c.List(ctx, "/", "")) },
		"gather": func(c *Client) error { return firstError(c.Gather(ctx, []string{"/x"})) },
		"config": func(c *Client) error { return errorOf(c.Config(ctx)) },
	} {
		t.Run(name, func(t *testing.T) {
			s := withoutMaster(t)
			s.Say("GET /cluster/config", clienttest.Answer{Body: "{}"})
			err := read(staleClient(t, Options{Server: s.URL}))
			require.Equal(t, model.CodeNoMaster, model.CodeOf(err), "a stale read was accepted")
			assert.ErrorContains(t, err, "Options.AllowStale")

			var warnings []string
			c := staleClient(t, Options{Server: s.URL, AllowStale: true, OnStale: func(w string) {
				warnings = append(warnings, w)
			}})
			require.NoError(t, read(c))
			require.NoError(t, read(c))
			assert.Equal(t, []string{s.URL + " has no master, so its data may be out of date"}, warnings)
		})
	}
}

func TestUncheckedReads_DoNotProveThatAFileIsMissing(t *testing.T) {
	_, err := staleClient(t, Options{Server: withoutMaster(t).URL}).Head(t.Context(), "/missing")
	assert.Equal(t, model.CodeNoMaster, model.CodeOf(err))
}

func TestUncheckedReads_AreRetriedUntilThereIsAMaster(t *testing.T) {
	s := withoutMaster(t)
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Unchecked: len(s.Requests) < 5} }
	require.NoError(t, errorOf(newClient(t, s, time.Minute).Head(t.Context(), "/x")))
	assert.Equal(t, 4, s.Count("HEAD"))
}

func TestUncheckedReads_AreReportedRatherThanADeadNode(t *testing.T) {
	_, err := staleClient(t, Options{Server: withoutMaster(t).URL + ",127.0.0.1:1"}).Head(t.Context(), "/x")
	assert.ErrorContains(t, err, "Options.AllowStale")
}

func TestUncheckedReads_OfDiagnosticsAreReturned(t *testing.T) {
	s := withoutMaster(t)
	s.Say("GET /cluster/workers", clienttest.Answer{Body: `{"unchecked":true}`})
	list, err := staleClient(t, Options{Server: s.URL}).Workers(t.Context())
	require.NoError(t, err)
	assert.True(t, list.Unchecked)
}

func TestGather_RetriesEntriesThatAreUnchecked(t *testing.T) {
	archive := func(contents ...string) clienttest.Answer {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for _, content := range contents {
			h := &tar.Header{Name: "x", Size: int64(len(content))}
			if content == "stale" {
				h.PAXRecords = map[string]string{paxUnchecked: "true"}
			}
			require.NoError(t, w.WriteHeader(h))
			require.NoError(t, errorOf(w.Write([]byte(content))))
		}
		require.NoError(t, w.Close())
		return clienttest.Answer{Body: b.String()}
	}
	s := clienttest.New(t)
	s.Say("POST /batch/read", archive("first", "stale"), archive("second"))
	var got []string
	for content, err := range newClient(t, s, time.Minute).Gather(t.Context(), []string{"/a", "/b"}) {
		require.NoError(t, err)
		got = append(got, string(content))
	}
	assert.Equal(t, []string{"first", "second"}, got)
}
