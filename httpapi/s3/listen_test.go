package s3

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/data/changes"
	"tiercel/messages"
)

func (s *rowStore) SetFeed(_ context.Context, m *messages.SetFeed) (*messages.CommandResult, error) {
	s.writes++
	s.feeds = append(s.feeds, m)
	return &messages.CommandResult{}, nil
}

// step is what happens during one wait of a stream: the paths that are written, or an error.
type step func() ([]string, error)

func writes(paths ...string) step { return func() ([]string, error) { return paths, nil } }

func fails(code model.Code) step {
	return func() ([]string, error) { return nil, model.Errorf(code, "read changes", "it has failed") }
}

// scriptedFeed is the Changes and the pipeline.Stream of one response. The node shuts down after its last step.
type scriptedFeed struct {
	bytes.Buffer
	s     *site
	steps []step
	last  uint64 // the number of the newest change
	ended error
}

func (f *scriptedFeed) Check() error { return f.ended }

func (f *scriptedFeed) Read(_ context.Context, req changes.Request) (*messages.ChangesPage, error) {
	contains := func(set *messages.SetFeed) bool { return strings.HasPrefix(req.Prefix, set.Prefix) }
	page := &messages.ChangesPage{}
	switch {
	case !slices.ContainsFunc(f.s.store.feeds, contains):
		return nil, model.Errorf(model.CodeNotFound, "read changes", "no feed")
	case req.After == nil:
	case len(f.steps) == 0:
		f.ended = model.Errorf(model.CodeUnavailable, "listen", "shutdown")
	default:
		require.Equal(f.s.t, f.last, req.After.Number, "the stream has skipped or repeated changes")
		paths, err := f.steps[0]()
		f.steps = f.steps[1:]
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			f.last++
			if strings.HasPrefix(path, req.Prefix) {
				row := &messages.ChangeRow{Path: path, Type: messages.ChangeRow_PUT, File: &messages.FileRow{}}
				page.Changes = append(page.Changes, &messages.Change{Row: row})
			}
		}
	}
	page.Cursor = &messages.ChangeCursor{Number: f.last}
	return page, nil
}

const creations = "events=s3%3AObjectCreated%3A%2A"

// listeningSite returns a site with a feed for all buckets.
func listeningSite(t *testing.T) (*site, *scriptedFeed) {
	s := newSite(t)
	s.store.feeds = []*messages.SetFeed{{Prefix: "/"}}
	f := &scriptedFeed{s: s}
	s.server.Changes = f
	return s, f
}

// listen returns the objects of a stream's events, followed by the code of the error that has ended it.
func (f *scriptedFeed) listen(key, target string, steps ...step) (got []string) {
	t := f.s.t
	t.Helper()
	*f = scriptedFeed{s: f.s, steps: steps, last: f.last}
	f.s.want("", key, "GET "+target+creations, "")
	require.Error(t, f.s.front.run(f), "a regular end would hide the gap")
	require.True(t, strings.HasPrefix(f.String(), keepAlive), "the headers need a first line")
	for line := range strings.Lines(f.String()) {
		var sent struct {
			Records []struct {
				S3 struct{ Bucket, Object struct{ Name, Key string } }
			}
			Error struct{ Code string }
		}
		require.NoError(t, json.Unmarshal([]byte(line), &sent))
		for _, r := range sent.Records {
			got = append(got, r.S3.Bucket.Name+"/"+r.S3.Object.Key)
		}
		if sent.Error.Code != "" {
			got = append(got, sent.Error.Code)
		}
	}
	return got
}

const shutDown = "ServiceUnavailable"

func TestListen_SendsTheSelectedKeys(t *testing.T) {
	_, f := listeningSite(t)
	all := writes("/pail/a b.jpg", "/pail/a/.~/b.png", "/pail/a/.s3-directory", "/pail2/a.jpg", "/top", "/No_Bucket/a")
	for target, want := range map[string][]string{
		"/pail?prefix=&suffix=&ping=10&": {"pail/a b.jpg", "pail/a//b.png", "pail/a/"},
		"/pail?prefix=a%2F%2F&":          {"pail/a//b.png"},
		"/pail?prefix=a%2F.&":            {},
		"/pail?prefix=a%2Ab&":            {"pail/a b.jpg", "pail/a//b.png"},
		"/?suffix=.jpg&":                 {"pail/a b.jpg", "pail2/a.jpg"},
	} {
		assert.Equal(t, append(want, shutDown), f.listen("reader", target, all), target)
	}
}

func TestListen_RejectsWhatItCannotServe(t *testing.T) {
	s, _ := listeningSite(t)
	s.want("InvalidArgument", "reader", "GET /pail?events=s3%3AFoo", "")
	s.want("InvalidArgument", "reader", "GET /pail?ping=x&"+creations, "")
	s.want("InvalidArgument", "reader", "GET /pail?prefix=%00&"+creations, "")
	s.want("NoSuchBucket", "reader", "GET /none?"+creations, "")
	presigned := s.presigned("reader", "GET /pail?"+creations)
	assert.Contains(t, s.want("InvalidRequest", "", presigned, ""), "presigned")
}

func TestListen_ShowsOnlyWhatTheCallerMayList(t *testing.T) {
	s, f := listeningSite(t)
	all := writes("/pail/open/a", "/pail/open-not", "/pail/shut/a", "/other/a")
	s.grant("/pail/open/", model.ActionRead)
	for _, target := range []string{
		"/?", "/pail?", "/pail?prefix=open&", "/pail?prefix=open%2F&", "/pail?prefix=%2A&",
	} {
		assert.Equal(t, []string{"pail/open/a", shutDown}, f.listen("app", target, all), target)
	}
	s.want(forbidden, "app", "GET /pail?prefix=shut%2F&"+creations, "")

	for _, action := range []string{listBucket, listenBucket} {
		s.setPolicy(says(deny, "reader", action, ""))
		s.want(forbidden, "reader", "GET /pail?"+creations, "")
		assert.Equal(t, []string{"other/a", shutDown}, f.listen("reader", "/?", all), action)
	}

	// A listing with a delimiter shows one level, but events show all.
	s.setPolicy(says(deny, "reader", listBucket, "", condition("StringNotEquals", "delimiter", "/")))
	s.want("", "reader", "GET /pail?delimiter=%2F", "")
	s.want(forbidden, "reader", "GET /pail?delimiter=%2F&"+creations, "")
}

func TestListen_EndsWithoutTheChangesAfterALossOfRights(t *testing.T) {
	s, f := listeningSite(t)
	revoked := func() ([]string, error) {
		f.ended = model.Errorf(model.CodeUnauthenticated, "authenticate", "revoked")
		return []string{"/pail/b"}, nil
	}
	assert.Equal(t, []string{"pail/a", "InvalidAccessKeyId"}, f.listen("reader", "/pail?", writes("/pail/a"), revoked))

	for _, during := range [][]string{{"/pail/b"}, nil} {
		s.want("", "admin", "DELETE /pail?policy", "")
		denied := func() ([]string, error) {
			s.setPolicy(says(deny, "reader", listBucket, ""))
			return during, nil
		}
		assert.Equal(t, []string{"pail/a", forbidden}, f.listen("reader", "/pail?", writes("/pail/a"), denied))
	}
}

func TestListen_OutlastsAFailoverButNotAGap(t *testing.T) {
	_, f := listeningSite(t)
	assert.Equal(t, []string{"pail/a", "pail/b", "EventsLost"}, f.listen("reader", "/pail?", writes("/pail/a"),
		fails(model.CodeNoMaster), writes("/pail/b"), fails(model.CodeCursorExpired), writes("/pail/c")))
}

func TestListen_CreatesAMissingFeedOnlyWithTheRightToConfigure(t *testing.T) {
	for target, dir := range map[string]string{"/pail?prefix=a%2F&": "/pail/", "/?": "/"} {
		s, f := listeningSite(t)
		s.store.feeds = nil
		assert.Contains(t, s.want(forbidden, "reader", "GET "+target+creations, ""), "tiercel feed set "+dir+"&#39;")
		s.setPolicy(says(deny, "writer", putNotification, ""))
		s.want(forbidden, "writer", "GET "+target+creations, "")
		require.Empty(t, s.store.feeds)

		f.listen("admin", target)
		f.listen("reader", target)
		require.Len(t, s.store.feeds, 1)
		assert.Equal(t, dir, s.store.feeds[0].Prefix)
		records := s.takeRecords("Listen")
		require.Len(t, records, 1)
		assert.Equal(t, "admin change feed="+dir, records[0].Name+" "+records[0].Kind+" "+records[0].Detail)
	}
}

func TestListen_IsAuditedLikeAListing(t *testing.T) {
	s, f := listeningSite(t)
	s.server.Watched = func(string, string, bool) model.Actions { return model.ActionRead }
	f.listen("reader", "/pail?prefix=open%2F&")
	records := s.takeRecords("Listen")
	require.Len(t, records, 1)
	assert.Equal(t, api.AuditData+" /pail/open/", records[0].Kind+" "+records[0].Subject)
}
