package parse

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/messages"
)

// Each decoder either refuses with invalid_argument or gives something that
// satisfies what the rest of the program relies on.

func FuzzPath(f *testing.F) {
	for _, s := range []string{"/a", "/a/../b", "/%2e%2e", "/a%2Fb", "/%", "/\xff", "", "/%00", "/a+b", "/%C3%A4"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		path, err := DecodePath(raw, model.CheckPath)
		if fixtures.Refused(t, err) {
			return
		}
		require.NoError(t, model.CheckPath(path))
		escaped := strings.Count(strings.ToLower(string(raw)), "%2f")
		require.Equal(t, bytes.Count(raw, []byte("/"))+escaped, strings.Count(path, "/"), "a slash came from elsewhere")
	})
}

func FuzzTarget(f *testing.F) {
	for _, s := range []string{"/a?b#c", "http://h/a?b", "*", "http://h", "//a", ""} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		path, query, err := SplitTarget(raw)
		if !fixtures.Refused(t, err) {
			require.NotContains(t, string(path), "?")
			require.LessOrEqual(t, len(path)+len(query), len(raw)+1)
		}
	})
}

func FuzzRange(f *testing.F) {
	for _, s := range []string{"bytes=0-1", "bytes=-5", "bytes=1-,0-0", "bytes=9999999999999999999-", "x=1", "bytes="} {
		f.Add([]byte(s), int64(10))
	}
	f.Fuzz(func(t *testing.T, raw []byte, size int64) {
		if size < 0 {
			return
		}
		spans, err := Range(raw, size)
		if err != nil {
			require.Contains(t, []model.Code{
				model.CodeInvalidArgument, model.CodeRangeNotSatisfiable,
			}, model.CodeOf(err))
			return
		}
		var total int64
		for _, s := range spans {
			require.True(t, 0 <= s.From && s.From < s.To && s.To <= size, "%v of %d", s, size)
			total += s.Bytes()
		}
		require.LessOrEqual(t, total, size)
		require.LessOrEqual(t, len(spans), MaxRanges)
	})
}

func FuzzTagList(f *testing.F) {
	for _, s := range []string{"*", `"1-00000000"`, `W/"a", "b"`, `"a`, ",", `"ff-9a71bb4c",,`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		list, err := ReadTagList("If-Match", raw)
		if fixtures.Refused(t, err) || raw == nil {
			return
		}
		require.True(t, list.Any != (len(list.Tags) > 0))
		for _, tag := range list.Tags {
			if tag.Ours { // was written as we write it
				require.Contains(t, string(raw), string(model.AppendETag(nil, tag.Version, tag.crc32c)))
			}
		}
	})
}

func FuzzETagRoundTrip(f *testing.F) {
	f.Add(uint64(1), uint32(0))
	f.Fuzz(func(t *testing.T, version uint64, sum uint32) {
		if version == 0 {
			return // no file has it
		}
		list, err := ReadTagList("If-Match", model.AppendETag(nil, version, sum))
		require.NoError(t, err)
		require.Equal(t, []EntityTag{{Ours: true, Version: version, crc32c: sum}}, list.Tags)
		require.True(t, list.Matches(&messages.FileRow{Version: version, Crc32C: sum}, false))
		got, err := Checksum(AppendChecksum(nil, sum))
		require.NoError(t, err)
		require.Equal(t, sum, got)
	})
}

func FuzzChecksum(f *testing.F) {
	for _, s := range []string{"AAAAAA==", "mnG7TA==", "AAAAAAA=", "", "AAAA\nAA=="} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		sum, err := Checksum(raw)
		if !fixtures.Refused(t, err) {
			require.Equal(t, string(raw), string(AppendChecksum(nil, sum)), "one value has two forms")
		}
	})
}

func FuzzCursor(f *testing.F) {
	f.Add(EncodeCursor("t", "/p", "/", "/p/a"), "/p/a")
	f.Add("AAAA", "/")
	// found by fuzzing: it was taken
	f.Add(EncodeCursor("t", "/p", "/", "/p/a")[:6]+"\r"+EncodeCursor("t", "/p", "/", "/p/a")[6:], "/")
	f.Fuzz(func(t *testing.T, cursor, place string) {
		if got, err := DecodeCursor(cursor, "t", "/p", "/"); !fixtures.Refused(t, err) {
			require.Equal(t, cursor, EncodeCursor("t", "/p", "/", got))
		}
		if place != "" && len(place) <= model.MaxPathBytes {
			got, err := DecodeCursor(EncodeCursor("t", "/p", "/", place), "t", "/p", "/")
			require.NoError(t, err)
			require.Equal(t, place, got)
		}
	})
}

func FuzzJSONObject(f *testing.F) {
	for _, s := range []string{
		`{"from":"/a","to":"/b"}`, `{"from":"\ud83d\ude00"}`, `{"from":"\\ud800"}`, `{`, `{"from":1e9}`, `{"to":1e922}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		obj, err := DecodeObject(body, "from", "to", "overwrite")
		if fixtures.Refused(t, err) {
			return
		}
		require.True(t, json.Valid(body))
		var want map[string]any
		oracle := json.NewDecoder(bytes.NewReader(body))
		oracle.UseNumber() // one that no float can be is still a number
		require.NoError(t, oracle.Decode(&want))
		require.Len(t, obj, len(want))
		fields := FieldsOf(obj, nil)
		if from := fields.Text("from"); fields.Err == nil && want["from"] != nil {
			require.Equal(t, want["from"], from)
		}
	})
}

func FuzzHeaders(f *testing.F) {
	for _, s := range []string{
		"Host: h\r\n\r\n", "A: b\r\n c\r\n\r\n", "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
		"X-Meta-: \r\n", "\r\n", "A:b",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		var h Headers
		if fixtures.Refused(t, h.Scan(raw, false)) {
			return
		}
		require.False(t, h.ContentLength != nil && h.TransferEncoding != nil)
		if meta, err := Meta(&h); err == nil {
			stored, _ := meta.Encode()
			for k, v := range stored {
				require.NotEmpty(t, k)
				require.True(t, utf8.ValidString(v) && !strings.ContainsAny(v, "\r\n\x00"))
			}
		}
	})
}

func FuzzQuery(f *testing.F) {
	for _, s := range []string{"prefix=/a&limit=3", "a=%zz", "&&", "=", "prefix=+%2B"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		values, err := StrictQuery(raw, "prefix", "delimiter", "limit", "cursor")
		if !fixtures.Refused(t, err) {
			for _, v := range values {
				require.True(t, utf8.ValidString(v))
			}
		}
	})
}

func TestETag_OfAnotherFormIsNotOurs(t *testing.T) {
	for _, s := range []string{
		"01-00000000", "1-0000000", "1-000000000", "A-00000000", "1-0000000A", "-00000000", "1_00000000",
		"10000000000000000-00000000", "", "1-00000000 ",
	} {
		_, _, ours := parseOurTag([]byte(s))
		assert.False(t, ours, s)
	}
}

// FuzzAttributes reads any value as each of the headers that say what a file is.
func FuzzAttributes(f *testing.F) {
	for _, s := range []string{
		"acme", "default", "_tiercel", "1", "4", "text/plain; charset=utf-8", "key-1", "", " ", "\x7f", "\xff", "ä",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		if tenant, err := Tenant(value); !fixtures.Refused(t, err) {
			require.NoError(t, model.CheckTenant(tenant))
		}
		if tier, err := Tier(value); !fixtures.Refused(t, err) {
			require.True(t, tier.Valid() || value == nil)
		}
		if key, err := IdempotencyKey(value); !fixtures.Refused(t, err) {
			require.True(t, isVisibleASCII([]byte(key)) && len(key) <= model.MaxIdempotencyKeyBytes)
		}
		if SaneRequestID(value) { // goes into logs and answers as it is
			require.True(t, isVisibleASCII(value) && len(value) <= MaxRequestIDBytes)
		}
		if set, err := HasFlag(value, "receipt"); !fixtures.Refused(t, err) {
			require.False(t, set && len(value) == 0)
		}
	})
}
