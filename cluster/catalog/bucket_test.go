package catalog_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func changeBucket(name string, row *messages.BucketRow, ifVersion *uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_ChangeBucket{
		ChangeBucket: &messages.ChangeBucket{Tenant: "default", Name: name, Row: row, IfVersion: ifVersion},
	}}
}

func TestBucket_IsChargedButIsNoFile(t *testing.T) {
	r := newRig(t)
	r.limit(10)
	version := r.mustDo(changeBucket("b", &messages.BucketRow{Tags: "a=b"}, new(uint64))).Version
	bytes, files := r.used()
	assert.Equal(t, []int64{3, 1}, []int64{bytes, files})
	assert.Empty(t, r.c.Miscounted())
	assert.Empty(t, r.versions())

	r.refuses(model.CodePreconditionFailed, changeBucket("b", &messages.BucketRow{}, new(uint64)))
	r.refuses(model.CodeQuotaExceeded, changeBucket("b", &messages.BucketRow{Policy: strings.Repeat("p", 8000)}, nil))
	r.mustDo(changeBucket("b", nil, &version))
	r.refuses(model.CodeNotFound, changeBucket("b", nil, nil))
	bytes, files = r.used()
	assert.Zero(t, bytes+files)
}

func TestBucket_IsListedInPages(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b", "b2", "c"} {
		r.mustDo(changeBucket(name, &messages.BucketRow{}, nil))
	}
	m := &messages.BucketsQuery{NamePrefix: "b", Limit: 1}
	for _, name := range []string{"b", "b2"} {
		page := ask(r, m)
		assert.NotNil(t, page.Bucket(name))
		m.After = page.Next
	}
	assert.Empty(t, m.After)
}

func (s *randomSite) bucket() {
	text := decimal(s.index)
	s.send(&messages.ChangeBucket{Tenant: s.tenant, Name: oneOf(s, "m", "m2"), Row: oneOf(s, nil, &messages.BucketRow{
		Policy: text, PolicyByAdmin: true, Cors: text, Location: text, Ownership: text, PublicAccessBlock: text,
		Tags: text, PublicRead: true, BlockByAdmin: true, OwnershipByAdmin: true,
	})})
}

func (t tree) changeBucket(m *messages.ChangeBucket) {
	t.may(t.key("B/", m.Name), "*")
	if m.Row == nil {
		t.endUploads(m.Name + "\x00")
		t.mayBelow(t.key("0/", m.Name+"/"), "+ -")
		t.mayBelow(t.key("S/", "/"+m.Name+"/"), "state active_ms")
	}
}
