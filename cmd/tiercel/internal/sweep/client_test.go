package sweep

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// content returns pseudo-random bytes.
func content(seed byte, size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	return string(data)
}

// statusError is a response that reports a failure.
type statusError struct {
	status int
	text   string
}

func (e statusError) Error() string { return fmt.Sprintf("status %d: %s", e.status, e.text) }

func (r *run) request(method, url, body string) *http.Request {
	req, err := http.NewRequestWithContext(r.ctx, method, url, strings.NewReader(body))
	require.NoError(r.t, err)
	return req
}

// send sends a request once. A broken connection counts as unavailable.
func (r *run) send(req *http.Request) (body []byte, _ http.Header, _ error) {
	resp, err := r.http.Do(req)
	if err == nil {
		defer resp.Body.Close()
		body, err = io.ReadAll(resp.Body)
	}
	switch {
	case err != nil:
		return nil, nil, model.Errorf(model.CodeUnavailable, "send", "%v", err)
	case resp.StatusCode >= 300:
		return nil, nil, statusError{resp.StatusCode, fmt.Sprintf("%s %s: %s", req.Method, req.URL.Path, body)}
	}
	return body, resp.Header, nil
}

// exchange sends a request, and decodes its JSON response unless into is nil.
func (r *run) exchange(method, url, body string, into any) error {
	response, _, err := r.send(r.request(method, url, body))
	if err == nil && into != nil {
		require.NoError(r.t, json.Unmarshal(response, into), "%s", response)
	}
	return err
}

type object = map[string]any

func jsonOf(value any) string {
	text, _ := json.Marshal(value) // strings and numbers
	return string(text)
}

// put stores files below a directory.
func (r *run) put(dir string, all files, o tiercel.PutOptions) error {
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if _, err := r.client.Put(r.ctx, dir+path, tiercel.BytesSource([]byte(all[path])), o); err != nil {
			return err
		}
	}
	return nil
}

// publish stages and publishes files. A retry after the staging repeats only the last step.
func (r *run) publish(name string, all files, o tiercel.PutOptions) error {
	if r.resumed == "" {
		area, err := r.client.Stage(r.ctx, api.StagingRequest{Directory: r.dir})
		if err != nil {
			return err
		}
		if err := r.put(area, all, o); err != nil {
			return err
		}
		r.resumed = area
	}
	_, err := r.client.Publish(r.ctx, api.PublishRequest{Directory: r.dir, Name: name, From: r.resumed})
	if err == nil {
		r.resumed = ""
	}
	return err
}

// withRelease prepares a first release, with or without the SHA-256 of its files.
func withRelease(all files, hashed bool) func(*run) {
	return func(r *run) { require.NoError(r.t, r.publish("first", all, tiercel.PutOptions{Hash: hashed})) }
}

// withFiles prepares plain files.
func withFiles(all files) func(*run) {
	return func(r *run) { require.NoError(r.t, r.put(r.dir, all, tiercel.PutOptions{})) }
}

// observe reads all content of the directory.
func (r *run) observe() state {
	s := state{Plain: r.read(r.client)}
	for _, found := range r.releases() {
		read := r.read
		if found.UpstreamFiles > 0 {
			read = r.readFetched
		}
		s.Releases = append(s.Releases, release{read(r.client.InRelease(found.ID)), found.Current, found.Tags})
	}
	delete(s.Plain, model.MirrorListing)
	return s
}

func (r *run) releases() []api.Release {
	list, err := r.client.Releases(r.ctx, r.dir)
	require.NoError(r.t, err)
	return list.Releases
}

type sink struct{ strings.Builder }

func (s *sink) Restart() error { s.Reset(); return nil }

func (r *run) read(c *tiercel.Client) files {
	all := files{}
	for e, err := range c.List(r.ctx, r.dir, "") {
		require.NoError(r.t, err)
		var body sink
		body.Grow(int(e.File.SizeBytes))
		_, err = c.Get(r.ctx, e.File.Path, &body, tiercel.Resume{}, func(int64) {})
		require.NoError(r.t, err)
		all[strings.TrimPrefix(e.File.Path, r.dir)] = body.String()
	}
	return all
}

func (r *run) removeAll() {
	for _, found := range r.releases() {
		require.NoError(r.t, r.client.DeleteRelease(r.ctx, r.dir, found.ID))
	}
	for e, err := range r.client.List(r.ctx, r.dir, "") {
		require.NoError(r.t, err)
		require.NoError(r.t, r.client.Delete(r.ctx, e.File.Path))
	}
}
