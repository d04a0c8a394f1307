package httpapi

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func (g *fakeGateway) EncodingRules(context.Context, string) ([]*messages.EncodingRule, error) {
	return g.encodings, nil
}

func (g *fakeGateway) SetEncoding(_ context.Context, set *messages.SetEncoding) (bool, error) {
	existed := encoding.At(g.encodings, set.Rule.Prefix) != nil
	g.encodings = encoding.After(g.encodings, set).Rules
	return existed, nil
}

func (g *fakeGateway) EstimateEncoding(context.Context, *messages.SetEncoding) (*messages.EncodingEstimate, error) {
	return &messages.EncodingEstimate{DiskBytes: 15, DiskBytesAfter: 30}, nil
}

func TestEncoding_ARuleIsTriedSetAndRemoved(t *testing.T) {
	w := inMemory(t, Config{})
	send := func(method, query, body string) string {
		return string(w.do(method, storageURL+"/encoding"+query, strings.NewReader(body)).body)
	}
	const rule = `{"prefix":"/m/","erasure":"4+2","per_host":2,"compress":true,"encrypt":true,"key_name":"k"}`
	assert.Contains(t, send("PUT", "?dry_run=true", rule), `"saved_bytes":-15`)
	for _, bad := range []string{
		`"erasure":"4"`, `"erasure":4`, `"erasure":"4+9"`, `"encrypt":1`, `"encrypted":true`, `"per_host":2`,
		`"erasure":"4+2","per_host":3`, `"erasure":"4+2","per_host":0`,
	} {
		assert.Contains(t, send("PUT", "", `{"prefix":"/m/",`+bad+`}`), "invalid_argument")
	}
	assert.Empty(t, w.gw.encodings)
	assert.JSONEq(t, `{"tenant":"default","rules":[`+rule+`]}`, send("PUT", "", rule))
	assert.JSONEq(t, `{"tenant":"default","rules":[]}`, send("GET", "?prefix=/d", ""))
	assert.Contains(t, send("DELETE", "?prefix=/m/&dry_run", ""), "saved_bytes")
	assert.Contains(t, send("DELETE", "?prefix=/m&dry_run", ""), "not_found")
	assert.Empty(t, send("DELETE", "?prefix=/m/", ""))
	assert.Contains(t, send("DELETE", "", `{"prefix":"/m/"}`), "not_found")
}

func TestEncoding_OnlyAnAdminEndsEncryptionAndChangesAreAudited(t *testing.T) {
	audited := make(chan Action, 10)
	w := guarded(t, Config{Audit: func(a Action) { audited <- a }})
	for _, c := range []struct {
		role, method, query, body string
		status                    int
		detail                    string
	}{
		{"rw", "PUT", "", `{"prefix":"/m/","encrypt":true}`, 200, `prefix="/m/" encrypt=true`},
		{"rw", "PUT", "", `{"prefix":"/m/"}`, 403, `prefix="/m/" encrypt=false`},
		{"rw", "PUT", "", `{"prefix":"/m/raw"}`, 403, `prefix="/m/raw"`},
		{"rw", "DELETE", "?prefix=/m/", "", 403, `prefix="/m/"`},
		{"rw", "PUT", "", `{"prefix":"/"}`, 200, `prefix="/"`},
		{"admin", "PUT", "", `{"prefix":"/m/raw"}`, 200, `prefix="/m/raw"`},
		{"rw", "DELETE", "?prefix=/m/raw", "", 204, `prefix="/m/raw"`},
		{"admin", "DELETE", "?prefix=/m/", "", 204, `prefix="/m/"`},
	} {
		r := w.do(c.method, storageURL+"/encoding"+c.query, strings.NewReader(c.body),
			"Authorization: Bearer acme-"+c.role)
		assert.Equal(t, c.status, r.status, c)
		if assert.Len(t, audited, 1, c) {
			assert.Contains(t, (<-audited).Detail, "tenant=acme "+c.detail)
		}
	}
}

func TestCustomerKey_NoResponseRevealsTheChecksum(t *testing.T) {
	w := inMemory(t, Config{})
	w.stored("/a", []byte("1234"))
	plain := w.get("/a").header
	_, crc, _ := strings.Cut(strings.Trim(plain.Get("ETag"), `"`), "-")
	w.gw.files["default\x00/a"].row.Encryption = &messages.Encryption{Mode: uint32(model.WithCustomerKey)}
	head := func(headers ...string) reply { return w.do("HEAD", storageURL+"/files/a", nil, headers...) }
	for i, r := range []reply{
		head(), w.do("GET", storageURL+"/files/a?receipt", nil), w.do("GET", storageURL+"/files?prefix=/", nil),
		w.do("POST", batchURL+"/stat", strings.NewReader(`{"paths":["/a"]}`)),
	} {
		text := fmt.Sprint(r.header, string(r.body))
		assert.Contains(t, text, "-00000000", i)
		assert.NotContains(t, text, crc, i)
		assert.NotContains(t, text, plain.Get("X-Checksum-Crc32c"), i)
	}
	assert.Equal(t, 412, head("If-Match: "+plain.Get("ETag")).status, "a condition does not confirm a guess")
	assert.Equal(t, 200, head("If-Match: "+head().header.Get("ETag")).status)
}
