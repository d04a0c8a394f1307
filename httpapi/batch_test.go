package httpapi

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/batch"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

const batchURL = "http://tiercel/api/v1/storage/batch"

// batchBodyOf is the JSON answer to a batch.
type batchBodyOf struct {
	Items []struct {
		Index   int    `json:"index"`
		Path    string `json:"path"`
		Status  int    `json:"status"`
		Receipt *struct {
			Path string `json:"path"`
			Tier struct {
				Asked int `json:"asked"`
			} `json:"tier"`
		} `json:"receipt"`
		Error *struct {
			Code      string `json:"code"`
			Message   string `json:"message"`
			RequestID string `json:"request_id"`
		} `json:"error"`
	} `json:"items"`
	Stored int `json:"stored"`
	Failed int `json:"failed"`
}

// outcomes are "path status" or "path code" of each item.
func (b *batchBodyOf) outcomes(t *testing.T) (out []string) {
	for i, it := range b.Items {
		assert.Equal(t, i, it.Index)
		assert.NotEqual(t, it.Error == nil, it.Receipt == nil, "an item has a receipt or an error")
		word := fmt.Sprint(it.Status)
		if it.Error != nil {
			word = it.Error.Code
			assert.Equal(t, render.Statuses[model.Code(word)].Code, it.Status)
			assert.NotEmpty(t, it.Error.RequestID)
		}
		out = append(out, it.Path+" "+word)
	}
	return out
}

// Post sends a batch that is read to its end.
func (w *world) postBatch(query, format string, body []byte, headers ...string) batchBodyOf {
	w.t.Helper()
	r := w.do("POST", batchURL+query, bytes.NewReader(body), append(headers, "Content-Type: "+format)...)
	require.Equal(w.t, http.StatusOK, r.status, "%s", r.body)
	return decodeBatch(w.t, r)
}

func decodeBatch(t *testing.T, r reply) (b batchBodyOf) {
	t.Helper()
	require.NoError(t, r.err)
	require.NoError(t, json.Unmarshal(r.body, &b), "%s", r.body)
	assert.Equal(t, len(b.Items), b.Stored+b.Failed)
	return b
}

func TestBatch_EveryFormatStoresWhatIsInIt(t *testing.T) {
	large := string(pattern(100_000))
	bodies := map[string][]byte{
		batch.TypeTar: fixtures.Tar(t, "a", "one", "b/c", large, "./empty", "", &tar.Header{
			Name: "t", PAXRecords: map[string]string{batch.PaxTier: "3"},
		}, "three"),
		batch.TypeNDJSON: []byte(fixtures.Line("a", "one") + "\n" + fixtures.Line("/b/c",
			large) + fixtures.Line("empty", "") +
			strings.TrimSpace(fixtures.Line("t", "three", `,"tier":3`))),
		batch.TypeRecords: fixtures.Records(t, &messages.BatchRecord{Path: "a", Data: []byte("one")},
			&messages.BatchRecord{Path: "/b/c", Data: []byte(large)},
			&messages.BatchRecord{Path: "empty"}, &messages.BatchRecord{Path: "t", Data: []byte("three"), Tier: 3}),
	}
	for format, body := range bodies {
		for _, chunked := range []bool{false, true} {
			w := inMemory(t, Config{})
			var from io.Reader = bytes.NewReader(body)
			if chunked {
				from = io.MultiReader(from)
			}
			r := w.do("POST", batchURL+"?prefix=/vectors/x/&tier=2", from, "Content-Type: "+format+"; charset=utf-8",
				"X-Tenant-ID: acme")
			require.Equal(t, 200, r.status, "%s", r.body)
			b := decodeBatch(t, r)
			assert.Equal(t, []string{
				"/vectors/x/a 201", "/vectors/x/b/c 201", "/vectors/x/empty 201", "/vectors/x/t 201",
			}, b.outcomes(t), format)
			for i, tier := range []int{2, 2, 2, 3} {
				assert.Equal(t, tier, b.Items[i].Receipt.Tier.Asked, format)
			}
			for path, content := range map[string]string{"/a": "one", "/b/c": large, "/empty": "", "/t": "three"} {
				assert.Equal(t, content, string(w.get("/vectors/x"+path, "X-Tenant-ID: acme").body), format)
			}
			assert.Equal(t, 404, w.get("/vectors/x/a").status, "another tenant")
			assert.Zero(t, w.server.env.Batches.Held.Load(), "all memory came back")
		}
	}
}

func TestBatch_EqualPathsTakeEffectInOrder(t *testing.T) {
	w := inMemory(t, Config{})
	b := w.postBatch("", batch.TypeNDJSON,
		[]byte(fixtures.Line("/a", "1")+fixtures.Line("a", "2")+fixtures.Line("/a", "3")))
	assert.Equal(t, []string{"/a 201", "/a 200", "/a 200"}, b.outcomes(t))
	assert.Equal(t, "3", string(w.get("/a").body))
}

func TestBatch_ABadItemFailsAlone(t *testing.T) {
	big := strings.Repeat("x", model.MaxExtentBytes+1)
	refused := &messages.BatchRecord{Path: "/new", Data: []byte("x")}
	refused.ProtoReflect().SetUnknown([]byte{0x78, 1})
	for _, c := range []struct {
		name, format string
		body         []byte
		want         []string
	}{
		{"paths", batch.TypeNDJSON,
			[]byte(fixtures.Line("/a", "1") + fixtures.Line("../etc/passwd", "x") + fixtures.Line("/b//c",
				"x") + fixtures.Line("", "x") +
				fixtures.Line("/"+strings.Repeat("p", 1024), "x") + fixtures.Line("/z", "2")),
			[]string{
				"/p/a 201", "../etc/passwd invalid_argument", "/b//c invalid_argument", " invalid_argument",
				parse.Clip("/"+strings.Repeat("p", 1024)) + " invalid_argument", "/p/z 201",
			}},
		{"lines", batch.TypeNDJSON,
			[]byte("{\n[]\nnull\n" + fixtures.Line("/a", "1") + "{\"path\":\"/b\",\"data_base64\":\"=\"}\n" +
				"{\"path\":\"/c\"}\n{\"path\":\"/d\",\"data_base64\":\"\",\"tier\":4}\n" +
				"{\"path\":\"/e\",\"data\":\"\"}\n{\"path\":\"/f\",\"path\":\"/g\",\"data_base64\":\"\"}\n\xff\n" +
				"{\"path\":1}"),
			[]string{
				" invalid_argument", " invalid_argument", " invalid_argument", "/p/a 201", "/b invalid_argument",
				"/c invalid_argument", "/d invalid_argument", " invalid_argument", " invalid_argument",
				" invalid_argument", " invalid_argument",
			}},
		{"a long line", batch.TypeNDJSON,
			[]byte(fixtures.Line("/a", "1") + fixtures.Line("/big", big+big) + fixtures.Line("/z", "2")),
			[]string{"/p/a 201", " too_large", "/p/z 201"}},
		{"a large item", batch.TypeNDJSON, []byte(fixtures.Line("/big", big) + fixtures.Line("/z", "2")),
			[]string{"/big too_large", "/p/z 201"}},
		{"records", batch.TypeRecords,
			slicesJoin([]byte{3, 1, 2, 3},
				fixtures.Records(t, &messages.BatchRecord{Path: "/t", Tier: 4}, refused,
					&messages.BatchRecord{Path: "/z", Data: []byte("2")})),
			[]string{" invalid_argument", "/t invalid_argument", "/new invalid_argument", "/p/z 201"}},
		{"an empty record", batch.TypeRecords, []byte{0}, []string{" invalid_argument"}},
		{"large records", batch.TypeRecords,
			fixtures.Records(t, &messages.BatchRecord{Path: "/big", Data: []byte(big)},
				&messages.BatchRecord{Path: "/big", Data: []byte(big + big)}, &messages.BatchRecord{Path: "/z"}),
			[]string{"/big too_large", " too_large", "/p/z 201"}},
		{"what is no file", batch.TypeTar,
			fixtures.Tar(t, "a", "1", &tar.Header{Name: "d/", Typeflag: tar.TypeDir},
				&tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "x"}},
				&tar.Header{Name: "l", Linkname: "/etc/passwd", Typeflag: tar.TypeSymlink},
				&tar.Header{Name: "h", Linkname: "a", Typeflag: tar.TypeLink},
				&tar.Header{Name: "c", Typeflag: tar.TypeChar}, &tar.Header{Name: "f", Typeflag: tar.TypeFifo},
				"../../etc/passwd", "x", "/abs", "2", "t", "x",
				&tar.Header{Name: "tier", PAXRecords: map[string]string{batch.PaxTier: "7"}}, "x", "z", "3"),
			[]string{
				"/p/a 201", "l invalid_argument", "h invalid_argument", "c invalid_argument", "f invalid_argument",
				"../../etc/passwd invalid_argument", "/p/abs 201", "/p/t 201", "tier invalid_argument", "/p/z 201",
			}},
	} {
		w := inMemory(t, Config{})
		assert.Equal(t, c.want, ptr(w.postBatch("?prefix=/p", c.format, c.body)).outcomes(t), c.name)
	}
}

func ptr[T any](v T) *T { return &v }

func slicesJoin(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

func TestBatch_RefusalsOfTheGatewayAreOfTheItem(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.onItem = func(it *model.BatchItem) error {
		switch it.Path {
		case "/quota":
			return model.Errorf(model.CodeQuotaExceeded, "begin", "full").With("limit_bytes", "5")
		case "/licence":
			return model.Errorf(model.CodeLicenseDenied, "put", "not licensed")
		case "/broken":
			return fmt.Errorf("an error without a code")
		}
		return nil
	}
	r := w.do("POST", batchURL,
		strings.NewReader(fixtures.Line("/quota", "")+fixtures.Line("/licence", "")+fixtures.Line("/broken",
			"")+fixtures.Line("/a", "")),
		"Content-Type: "+batch.TypeNDJSON)
	b := decodeBatch(t, r)
	assert.Equal(t, []string{
		"/quota quota_exceeded", "/licence license_denied", "/broken internal", "/a 201",
	}, b.outcomes(t))
	assert.Equal(t, 507, b.Items[0].Status)
	assert.Contains(t, string(r.body), `"limit_bytes":"5"`)
	assert.Equal(t, 1, b.Stored)
	assert.NotContains(t, string(r.body), "without a code", "what is unexpected is not told")
}

func TestBatch_AMalformedPlaceIsNamedAndWhatCameBeforeIsStored(t *testing.T) {
	two := fixtures.Tar(t, "a", "1", "b", string(pattern(5000)))
	record := fixtures.Records(t, &messages.BatchRecord{Path: "/a", Data: []byte("1")})
	for _, c := range []struct {
		name, format string
		body         []byte
		stored       int
		says         string
	}{
		{"a cut archive", batch.TypeTar, two[:3*512+1000], 1, "cut"},
		{"an archive without its end", batch.TypeTar, two[:len(two)-1024], 2, "end marker"},
		{"an archive that is none", batch.TypeTar, bytes.Repeat([]byte("garbage "), 200), 0, "cannot be read"},
		{"nothing", batch.TypeTar, nil, 0, "end marker"},
		{"two archives", batch.TypeTar, slicesJoin(two, two), 2, "behind the end"},
		{"a checksum that is wrong", batch.TypeTar, slicesJoin(two[:1024], []byte("x"), two[1025:]), 1,
			"cannot be read"},
		{"a cut record", batch.TypeRecords, slicesJoin(record, record[:3]), 1, "of a record"},
		{"a cut length", batch.TypeRecords, slicesJoin(record, []byte{0x80}), 1, "length"},
		{"a length without end", batch.TypeRecords, slicesJoin(record, bytes.Repeat([]byte{0xff}, 11)), 1, "length"},
		{"an absurd length", batch.TypeRecords, slicesJoin(record, []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}), 1,
			"more than a body"},
		{"a skipped record that is cut", batch.TypeRecords,
			slicesJoin(record, []byte{0xff, 0xff, 0xff, 0x7f}, []byte("x")),
			1, "within a record"},
	} {
		w := inMemory(t, Config{})
		r := w.do("POST", batchURL, bytes.NewReader(c.body), "Content-Type: "+c.format)
		e := wantError(t, r, 400, "invalid_argument")
		if c.says != "cut" {
			assert.Contains(t, e.Error.Message, c.says, c.name)
		}
		assert.Equal(t, fmt.Sprint(c.stored), e.Error.Details["index"], c.name)
		assert.Equal(t, fmt.Sprint(c.stored), e.Error.Details["stored"], c.name)
		assert.NotEmpty(t, e.Error.Details["byte"], c.name)
		if c.stored > 0 {
			b := decodeBatch(t, r)
			assert.Equal(t, c.stored, b.Stored, c.name)
			assert.Equal(t, "1", string(w.get("/a").body), c.name)
		}
		assert.Zero(t, w.server.env.Batches.Held.Load(), c.name)
	}
}

func TestBatch_IsRefusedBeforeItsBody(t *testing.T) {
	w := inMemory(t, Config{})
	for query, headers := range map[string][]string{
		"?prefix=a":     {"Content-Type: " + batch.TypeTar},
		"?prefix=/a/..": {"Content-Type: " + batch.TypeTar},
		"?tier=4":       {"Content-Type: " + batch.TypeTar},
		"?tier=1":       {"Content-Type: " + batch.TypeTar, "X-Storage-Tier: 2"},
		"?teir=1":       {"Content-Type: " + batch.TypeTar},
		"?a=1":          {"Content-Type: application/json"},
		"":              nil,
		"?":             {"Content-Type: " + batch.TypeTar, "If-Match: *"},
		"?&":            {"Content-Type: " + batch.TypeTar, "Idempotency-Key: x y"},
		"?&&":           {"Content-Type: " + batch.TypeTar, "X-Meta-A: x"},
		"?&&&":          {"Content-Type: " + batch.TypeTar, "Content-Encoding: gzip"},
		"?&&&&&":        {"Content-Type: " + batch.TypeTar, "Content-MD5: 1B2M"},
		"?&&&&":         {"Content-Type: " + batch.TypeTar, "X-Tenant-ID: _tiercel"},
	} {
		wantError(t, w.do("POST", batchURL+query, strings.NewReader("x"), headers...), 400, "invalid_argument")
	}
	r := w.raw(fmt.Sprintf("POST /api/v1/storage/batch HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-tar\r\n"+
		"Content-Length: %d\r\n\r\n%s",
		int64(model.MaxContentBytes+1), strings.Repeat("x", 9<<10)))
	wantError(t, r, 413, "too_large")
	assert.Empty(t, w.gw.puts)
}

func TestBatch_WhatNobodyCouldBeToldOfIsNotStored(t *testing.T) {
	items := strings.Repeat(fixtures.Line("/a", "x"), 5000) // more answers than fit into memory
	for name, c := range map[string]struct {
		cfg    Config
		status int
		code   string
	}{
		"no memory":    {Config{BatchMemory: 64 << 10}, 429, "overloaded"},
		"no disk":      {Config{SpoolDir: "/nowhere"}, 503, "unavailable"},
		"a full spool": {Config{SpoolBytes: 1 << 10}, 429, "overloaded"},
	} {
		t.Run(name, func(t *testing.T) {
			w := overTCP(t, c.cfg)
			r := w.do("POST", batchURL, strings.NewReader(items), "Content-Type: "+batch.TypeNDJSON)
			e := wantError(t, r, c.status, c.code)
			assert.NotEmpty(t, r.header.Get("Retry-After"))
			var b batchBodyOf
			require.NoError(t, json.Unmarshal(r.body, &b))
			assert.Equal(t, fmt.Sprint(b.Stored), e.Error.Details["index"])
			assert.Len(t, w.gw.puts, b.Stored)
			assert.Less(t, b.Stored, 5000)
			assert.Contains(t, e.Error.Message, fmt.Sprintf("only the first %d", len(b.Items)))
			w.giveBack()
		})
	}
}

// Clients that stall in the midst of large batches may hold all memory that batches share.
func TestBatch_SmallOnesAreServedWhileLargeOnesHoldTheMemory(t *testing.T) {
	w := inMemory(t, Config{BatchMemory: 16 << 20})
	assert.False(t, w.server.env.Config.Crowded())
	stalled := request.Share{Of: w.server.env.Batches, Owner: model.DefaultTenant, Part: credit.For(1 << 20)}
	for piece := int64(1 << 20); piece > 0; piece /= 2 {
		for stalled.Take(piece) == nil {
		}
	}
	for _, size := range []int{100, 5 << 10, 45 << 10} { // of the content, which grows by a third
		assert.Equal(t, 1, w.postBatch("", batch.TypeNDJSON, []byte(fixtures.Line("/a", string(pattern(size))))).Stored,
			"%d bytes", size)
	}
	assert.Equal(t, 200, w.readBatch(`{"paths":["/a"]}`).status)
	large := w.do("POST", batchURL, strings.NewReader(fixtures.Line("/a", string(pattern(100<<10)))),
		"Content-Type: "+batch.TypeNDJSON)
	wantError(t, large, 429, "overloaded")
	assert.True(t, w.server.env.Config.Crowded(), "so clients that have stalled for a while are cut off")
	stalled.Close()
	w.giveBack()
}

// giveBack checks that no batch holds anything any more.
func (w *world) giveBack() {
	w.t.Helper()
	assert.Eventually(w.t, func() bool { return w.server.env.InFlight.Load() == 0 }, longEnough, time.Millisecond)
	assert.Zero(w.t, w.server.env.Batches.Held.Load())
	assert.Zero(w.t, w.server.env.Spooled.Held.Load())
}

func TestBatch_ABodyThatDoesNotArriveIsToldWithWhatDid(t *testing.T) {
	first := fixtures.Line("/a", string(pattern(20_000))) // the server below waits for the first 8 KiB
	w := overTCP(t, Config{})
	c, err := w.dial()
	require.NoError(t, err)
	_, err = fmt.Fprintf(c, "POST /api/v1/storage/batch HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-ndjson\r\n"+
		"Content-Length: %d\r\n\r\n%s{\"path\"", len(first)+100, first)
	require.NoError(t, err)
	require.NoError(t, c.(interface{ CloseWrite() error }).CloseWrite())
	all, err := io.ReadAll(c)
	require.NoError(t, err)
	assert.Contains(t, string(all), " 400 ")
	assert.Contains(t, string(all), `"path":"/a","status":201`)
	assert.Contains(t, string(all), `"index":"1"`)
	assert.NotContains(t, string(all), "nothing was stored")
	assert.Equal(t, pattern(20_000), w.get("/a").body)
}
