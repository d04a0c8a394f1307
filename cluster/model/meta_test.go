package model_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

type stored = map[string]string

func TestMeta_KeepsItsThreeKindsOfEntriesApart(t *testing.T) {
	m := model.Meta{User: stored{"expires": "user", "etag": "a\tü", "empty": ""}}
	m.Headers[model.Expires] = "header"
	m.Set("/etag", "system")
	got, err := m.Encode()
	require.NoError(t, err)
	assert.Equal(t,
		stored{"expires": "user", "etag": "a\tü", "empty": "", ":expires": "header", "/etag": "system"}, got)
	assert.Equal(t, m, model.DecodeMeta(got))
}

func TestMeta_RejectsWhatCouldNotBeAHeader(t *testing.T) {
	for _, user := range []stored{
		{":expires": "x"}, {"/tags": "a=b"}, {"": "x"}, {"a b": "x"}, {"Upper": "x"}, {"ü": "x"},
		{"a": "x\r\nSet-Cookie: y"}, {"a": "\x00"}, {"a": "\xff"}, {"a": "\u0085"},
	} {
		_, err := (&model.Meta{User: user}).Encode()
		assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err), "%q", user)
	}
	_, err := (&model.Meta{Headers: [5]string{model.CacheControl: "a\nb"}}).Encode()
	assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err))
}

func TestMeta_LimitsAllKindsOfEntriesTogether(t *testing.T) {
	long, many := model.Meta{User: stored{"a": strings.Repeat("x", model.MaxMetaBytes-1)}}, model.Meta{User: stored{}}
	for i := range model.MaxMetaEntries {
		many.User[strconv.Itoa(i)] = ""
	}
	for _, m := range []model.Meta{long, many} {
		_, err := m.Encode()
		require.NoError(t, err)
		m.Set("/a", "b")
		_, err = m.Encode()
		assert.Equal(t, model.CodeTooLarge, model.CodeOf(err))
	}
}

func TestDecodeMeta_LeavesOutInvalidEntries(t *testing.T) {
	assert.Equal(t, model.Meta{User: stored{"good": "1"}}, model.DecodeMeta(stored{
		"good": "1", ":content-security-policy": "img-src *", ":trailer": "Content-Type", "a b": "c", "nul": "\x00",
		":expires": "a\r\nb",
	}))
	assert.Empty(t, model.DecodeContentType("text/plain\r\n\r\n<script>"))
	assert.Equal(t, "text/plain; a=b", model.DecodeContentType("text/plain; a=b"))
}

func FuzzMeta(f *testing.F) {
	for _, name := range []string{"a", ":expires", ":trailer", "/tags", "/a b", ""} {
		f.Add(name, "a\tb")
		f.Add(name, "a\r\n")
	}
	f.Fuzz(func(t *testing.T, name, value string) {
		sent := model.Meta{User: stored{name: value}}
		if got, err := sent.Encode(); err == nil {
			require.Equal(t, sent, model.DecodeMeta(got), "a user's entry stays a user's entry")
		}
		got, err := model.ImportMeta(stored{name: value})
		if err != nil {
			require.Greater(t, len(name)+len(value), model.MaxMetaBytes)
		}
		for name, value := range got {
			require.False(t, strings.ContainsAny(name+value, "\r\n\x00") || strings.ContainsAny(name[1:], " :/"))
		}
	})
}
