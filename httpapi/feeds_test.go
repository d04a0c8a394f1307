package httpapi

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

// cmd/tiercel/changes_test.go has the tests of feeds that need a catalog.

func (g *fakeGateway) SetFeed(context.Context, *messages.SetFeed) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}

func TestFeeds_EveryWayToAskWrongly(t *testing.T) {
	w := inMemory(t, Config{})
	for request, reason := range map[string]string{
		`PUT /feeds {}`:                                       "is required",
		`PUT /feeds {"prefix":"docs/"}`:                       "must start with",
		`PUT /feeds {"prefix":"/.s3/"}`:                       "reserved",
		`PUT /feeds {"prefix":"/d/","keep_seconds":0}`:        "must be positive",
		`PUT /feeds {"prefix":"/d/","keep_seconds":99999999}`: "365 days",
		`PUT /feeds {"prefix":"/d/","max_bytes":1}`:           "4 KiB",
		`PUT /feeds {"prefix":"/d/","keep":"7d"}`:             "keep_seconds",
		`DELETE /feeds`:                                       "directory",
		`GET /changes?prefix=d`:                               "must start with",
		`GET /changes?after=`:                                 "malformed",
		`GET /changes?after=17`:                               "malformed",
		`GET /changes?wait=30`:                                "30s",
		`GET /changes?wait=-1s`:                               "30s",
		`GET /changes?limit=0`:                                "limit",
		`GET /changes?cursor=17`:                              "after",
	} {
		method, rest, _ := strings.Cut(request, " ")
		path, body, _ := strings.Cut(rest, " ")
		response := w.do(method, storageURL+path, strings.NewReader(body))
		assert.Equal(t, 400, response.status, request)
		assert.Contains(t, string(response.body), reason, request)
	}
}

func (g *fakeGateway) ChangeWebhooks(context.Context, *messages.ChangeWebhooks) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}
