package files

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// FuzzListQuery reads any query of a listing.
func FuzzListQuery(f *testing.F) {
	for _, s := range []string{
		"prefix=/a&delimiter=/&limit=1000", "limit=0", "prefix=a",
		"cursor=" + parse.EncodeCursor("default", "/a", "", "/a/b") + "&prefix=/a", "delimiter=%00",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, query []byte) {
		params, err := parse.StrictQuery(query, "prefix", "delimiter", "limit", "cursor")
		if fixtures.Refused(t, err) {
			return
		}
		c := &request.Call{Params: params}
		req, err := readList(c)
		if fixtures.Refused(t, err) {
			return
		}
		require.NoError(t, model.CheckStoredPrefix(req.Prefix))
		require.True(t, req.Delimiter == "" || req.Delimiter == "/")
		require.True(t, 1 <= req.Limit && req.Limit <= model.MaxListLimit)
	})
}

// FuzzConditions reads any conditional headers, of a write and of a read, and judges a
// file by them: what cannot be understood is refused rather than left out.
func FuzzConditions(f *testing.F) {
	f.Add(`"7-0000002a"`, ``, ``, ``, ``, true)
	f.Add(``, `*`, `Wed, 04 Mar 2026 05:06:07 GMT`, ``, `"7-0000002a"`, true)
	f.Add(`W/"7-0000002a", "x"`, `"7-0000002a"`, ``,
		`Wednesday, 04-Mar-26 05:06:07 GMT`, `Wed Mar  4 05:06:07 2026`, false)
	f.Add(`*`, `*`, `yesterday`, `0`, `W/`, false)
	f.Fuzz(func(t *testing.T, match, noneMatch, modified, unmodified, ifRange string, mayCreate bool) {
		var h parse.Headers
		for to, text := range map[*[]byte]string{
			&h.IfMatch: match, &h.IfNoneMatch: noneMatch, &h.IfModifiedSince: modified,
			&h.IfUnmodifiedSince: unmodified, &h.IfRange: ifRange,
		} {
			if text != "" {
				*to = []byte(text)
			}
		}
		row := &messages.FileRow{
			Version: 7, Crc32C: 42, ModifiedUnixMs: time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC).UnixMilli(),
		}
		if c, err := parseReadConditions(&h); !fixtures.Refused(t, err) {
			_ = c.rangeHolds(row)
			require.False(t, match == "" && unmodified == "" && c.evaluate(row) == failed, "failed by nothing")
			require.False(t, noneMatch == "" && modified == "" && c.evaluate(row) == notModified,
				"not modified since nothing")
		}
		w, err := ReadWriteConditions(&h, mayCreate)
		if fixtures.Refused(t, err) {
			return
		}
		require.False(t, !w.unmodified.IsZero() && match != "", "two conditions where one decides")
		require.False(t, w.mustNotExist && (w.mustExist || len(w.versions) > 0))
		require.False(t, w.mustNotExist && !mayCreate)
		require.Equal(t, match != "", w.mustExist || len(w.versions) > 0, "If-Match was left out: %q", match)
	})
}
