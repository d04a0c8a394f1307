package httpapi

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/batch"
	"tiercel/httpapi/fixtures"
	"tiercel/messages"
)

func TestBatch_CanNameOnlyItsFailures(t *testing.T) {
	w := inMemory(t, Config{})
	post := func(body string) []byte {
		return w.do("POST", batchURL+"?answer=failures", strings.NewReader(body),
			"Content-Type: "+batch.TypeNDJSON).body
	}
	assert.JSONEq(t, `{"items":[],"stored":1,"failed":0}`, string(post(fixtures.Line("/a", "x"))))
	var answer api.BatchAnswer
	require.NoError(t,
		json.Unmarshal(post(strings.Repeat(fixtures.Line("/a", "x")+fixtures.Line("/../b", "x"), 2)), &answer))
	require.Len(t, answer.Items, 2)
	assert.Equal(t, []int{1, 3, 2, 2}, []int{
		answer.Items[0].Index, answer.Items[1].Index, answer.Stored, answer.Failed,
	})
}

func TestBatch_WithAWrongChecksumStoresNothing(t *testing.T) {
	w := inMemory(t, Config{})
	body := fixtures.Line("/first", "x") + fixtures.Line("/last", strings.Repeat("y", 100_000))
	sum := sha256.Sum256([]byte(body))
	digest := "Content-Digest: sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":"
	for _, header := range []string{digest, "X-Checksum-Crc32c: mnG7TA==", "Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg=="} {
		r := w.do("POST", batchURL, strings.NewReader(body+"\n"), "Content-Type: "+batch.TypeNDJSON, header)
		require.Equal(t, 404, w.get("/first").status, "an item of a damaged batch")
		wantError(t, r, 400, "invalid_argument")
	}
	assert.Equal(t, 2, w.postBatch("", batch.TypeNDJSON, []byte(body), digest).Stored)
}

func TestBatch_MetadataOfRecordsObeysTheRulesOfHeaders(t *testing.T) {
	w := inMemory(t, Config{})
	answer := w.postBatch("", batch.TypeRecords, fixtures.Records(t,
		&messages.BatchRecord{Path: "a", Meta: map[string]string{"Run": "7"}},
		&messages.BatchRecord{Path: "b", Meta: map[string]string{"/etag": "hidden"}},
		&messages.BatchRecord{Path: "c", Meta: map[string]string{"a": "b\r\nSet-Cookie: c"}},
		&messages.BatchRecord{Path: "d", ContentType: "a\r\nb"}))
	assert.Equal(t, []string{"/a 201", "/b invalid_argument", "/c invalid_argument", "/d invalid_argument"},
		answer.outcomes(t))

	stat := func() reply { return w.do("POST", batchURL+"/stat", strings.NewReader(`{"paths":["/b","/a"]}`)) }
	var list api.FileDetailsList
	require.NoError(t, json.Unmarshal(stat().body, &list))
	require.Len(t, list.Files, 1)
	assert.Equal(t, map[string]string{"run": "7"}, list.Files[0].Meta)
}

func TestBatchStat_NeedsAMaster(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.unchecked = true
	w.stored("/a", []byte("x"))
	wantError(t, w.do("POST", batchURL+"/stat", strings.NewReader(`{"paths":["/a"]}`)), 503, "no_master")
}

func TestBatchStat_ConfirmsTier1FilesAndReleasesForWriters(t *testing.T) {
	who := &model.Principal{Name: "job", Tenant: model.DefaultTenant, Grants: []model.Grant{
		{Prefix: "/r/", Actions: model.ActionRead}, {Prefix: "/w/", Actions: model.ActionRead | model.ActionWrite},
	}}
	w := inMemory(t, Config{Tokens: fixtures.Bearers{"job": who}})
	w.stored("/r/1", nil)
	w.stored("/w/1", nil)
	require.Equal(t, 201, w.put("/w/2", nil, asJob, "X-Storage-Tier: 2").status)
	w.gw.byRef = map[string]*messages.Release{"r": {Directory: "/r/", Id: "r"}, "w": {Directory: "/w/", Id: "w"}}
	w.gw.standbyDown = true
	for _, tc := range []struct {
		query, paths string
		status       int
	}{
		{"", `"/w/1"`, 200},
		{"confirm=true", `"/r/1","/w/2","/w/1"`, 503},
		{"confirm=true", `"/r/1","/w/2","/w/none"`, 200},
		{"release=w", `"/w/2"`, 200},
		{"confirm=true&release=w", `"/w/2"`, 503},
		{"confirm=true&release=r", `"/r/1"`, 200},
	} {
		r := w.do("POST", batchURL+"/stat?"+tc.query, strings.NewReader(`{"paths":[`+tc.paths+`]}`), asJob)
		assert.Equal(t, tc.status, r.status, "%+v: %s", tc, r.body)
	}
}

func TestBatchRead_CutsRanges(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.extentBytes = 3
	w.stored("/a", []byte("0123456789"))
	read := func(ranges string) reply {
		return w.do("POST", batchURL+"/read", strings.NewReader(`{"ranges":[`+ranges+`],"paths":["/a","/none","/a"]}`))
	}
	none := entryOf{"none", "", "not_found"}
	for ranges, want := range map[string][]entryOf{
		`{"offset_bytes":2,"length_bytes":5}`:        {{"a", "23456", ""}, none, {"a", "23456", ""}},
		`{"length_bytes":99},{},{"offset_bytes":8}`:  {{"a", "0123456789", ""}, none, {"a", "89", ""}},
		`{"offset_bytes":10},{},{"offset_bytes":11}`: {{"a", "", ""}, none, {"a", "", "range_not_satisfiable"}},
	} {
		assert.Equal(t, want, readTar(t, read(ranges).body), ranges)
	}
	for _, bad := range []string{
		``, `{},{}`, `null`, `{"offset":1}`, `{"offset_bytes":-1}`, `{"offset_bytes":1,"offset_bytes":2}`,
		`{"Offset_Bytes":1}`,
	} {
		wantError(t, read(bad), 400, "invalid_argument")
	}
}

func TestBatch_MarksTheKeysOfItsItems(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.onItem = func(it *model.BatchItem) error {
		assert.True(t, strings.HasPrefix(it.IdempotencyKey, model.BatchKeyMark), "%q", it.IdempotencyKey)
		return nil
	}
	assert.Equal(t, 1, w.postBatch("", batch.TypeNDJSON, []byte(fixtures.Line("/a", "x")), "Idempotency-Key: k").Stored)
}

func TestBatch_WithAKeyNamesEachPathOnlyOnce(t *testing.T) {
	w := inMemory(t, Config{})
	body := []byte(fixtures.Line("/a", "old") + fixtures.Line("/a", "new") + fixtures.Line("/b", "x"))
	assert.Equal(t, 3, w.postBatch("", batch.TypeNDJSON, body).Stored)
	keyed := w.postBatch("", batch.TypeNDJSON, body, "Idempotency-Key: k")
	assert.Equal(t, 2, keyed.Stored, "a repeat could store the old content last")
	assert.Equal(t, 400, keyed.Items[1].Status)
}
