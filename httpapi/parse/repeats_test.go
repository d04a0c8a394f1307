package parse

import (
	"crypto/md5"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCheckRepeats_AcceptsEachLimitAndNoMore(t *testing.T) {
	for extra, accepted := range []bool{true, false} {
		items := MaxListItems + extra
		for name, c := range map[string]struct{ target, raw string }{
			"parameters":  {"/a&b?a" + strings.Repeat("&a", MaxParameters-1+extra), ""},
			"lines":       {"/", strings.Repeat("A: b\r\n", MaxHeaderLines+extra)},
			"one list":    {"/", "Accept: a" + strings.Repeat(",a", items) + "\r\n"},
			"cookies":     {"/", "Cookie: a=b" + strings.Repeat("; a=b", items) + "\r\n"},
			"a few lists": {"/", "A: ,\r\nB: ;\r\nA: " + strings.Repeat(",", items-2) + "\r\n"},
		} {
			assert.Equal(t, accepted, CheckRepeats([]byte(c.target), []byte(c.raw+"\r\n")) == nil, name)
		}
	}
	text := strings.Repeat(",", 2*MaxListItems)
	assert.NoError(t, CheckRepeats([]byte("/"), []byte("X-Meta-A: "+text+"\r\nx-amz-meta-b: "+text+"\r\n\r\n")))
}

func TestDigests_HashABodyOnceForEachAlgorithm(t *testing.T) {
	of := func(text string) string {
		sum := md5.Sum([]byte(text))
		return base64.StdEncoding.EncodeToString(sum[:])
	}
	h := &Headers{
		contentMD5: []byte(of("a")), digest: []byte(strings.Repeat("md5="+of("a")+",", 100)),
		contentDigest: []byte("md5=:" + of("a") + ":"),
	}
	found, err := Digests(h)
	require.NoError(t, err)
	assert.Len(t, found, 1)

	h.reprDigest = []byte("md5=:" + of("b") + ":")
	_, err = Digests(h)
	assert.ErrorContains(t, err, "Content-MD5 and Repr-Digest give different values")
}
