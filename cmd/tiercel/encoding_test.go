package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEncodingSet_SendsTheRuleAndWarnsOfGapsInEncryption(t *testing.T) {
	const rules = `{"tenant":"default","rules":[{"prefix":"/","encrypt":true},{"prefix":"/a/b/","compress":true}]}`
	c := newShell(t)
	c.server.Say("GET /encoding", said(rules))
	c.server.Say("PUT /encoding", said(rules))
	for _, x := range []struct{ line, body, warning string }{
		{"--erasure 4+2 --compress", `"erasure":"4+2","compress":true`, "no longer encrypted"},
		{"--erasure none --encrypt", `"encrypt":true`, "warning: /a/b/ has its own rule"},
		{"--erasure 4+2", `"erasure":"4+2"`, "note: /a/b/ has its own rule"},
		{"--erasure 4+2 --per-host 2", `"erasure":"4+2","per_host":2`, "1 host or 2 disks, which is less than tier 1"},
	} {
		assert.Contains(t, c.must(strings.Fields("encoding set /a "+x.line)...), x.warning)
		assert.JSONEq(t, `{"prefix":"/a/",`+x.body+"}", c.server.Asked[len(c.server.Asked)-1].Body)
	}
	for line, want := range map[string]string{
		"": "give --erasure", "--erasure 6": "such as 4+2", "--key-name k": "needs --encrypt",
		"--per-host 2": "needs a scheme", "--erasure 4+2 --per-host 3": "survive the loss of a host",
	} {
		assert.Contains(t, c.run(strings.Fields("encoding set /a "+line)...).stderr, want)
	}
}
