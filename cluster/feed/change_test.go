package feed

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestTypeOf_IsWhatAClientCanSee(t *testing.T) {
	type row = messages.FileRow
	const none = messages.ChangeRow_TYPE_UNSPECIFIED
	const put, attributes = messages.ChangeRow_PUT, messages.ChangeRow_ATTRIBUTES
	before := &row{Version: 5, SizeBytes: 1, Crc32C: 2, Tier: 1, ModifiedUnixMs: 3}
	for name, test := range map[string]struct {
		change *row
		want   messages.ChangeRow_Type
	}{
		"nothing":                {&row{}, none},
		"compaction":             {&row{Extents: []*messages.Extent{{Volume: 9}}}, none},
		"a restarted age":        {&row{AgesFromMs: 9, SharedCharge: 1}, none},
		"a hash is added":        {&row{Digests: &messages.Digests{Sha256: []byte{1}}}, none},
		"a write":                {&row{Version: 6}, put},
		"a restore, by its size": {&row{SizeBytes: 9}, put},
		"a restore, by its CRC":  {&row{Crc32C: 9}, put},
		"a restore, by its time": {&row{ModifiedUnixMs: 9}, put},
		"a restore, by its MD5":  {&row{Digests: &messages.Digests{Md5: make([]byte, 16)}}, put},
		"stored again":           {&row{Version: 6, FirstVersion: 5}, attributes},
		"tier":                   {&row{Tier: 2}, attributes},
		"content type":           {&row{ContentType: "text/plain"}, attributes},
		"metadata":               {&row{Meta: map[string]string{"a": "b"}}, attributes},
		"ACL":                    {&row{Public: true}, attributes},
		"lock":                   {&row{Lock: &messages.ObjectLock{UntilUnixMs: 9}}, attributes},
	} {
		after := proto.CloneOf(before)
		proto.Merge(after, test.change)
		assert.Equal(t, test.want, TypeOf(before, after), name)
	}
	assert.Equal(t, put, TypeOf(nil, before))
	assert.Equal(t, messages.ChangeRow_DELETE, TypeOf(before, nil))
	assert.Equal(t, none, TypeOf(nil, nil))
}

func TestListed_HasNothingThatAListingHides(t *testing.T) {
	listed := Listed(&messages.FileRow{
		Version: 5, Crc32C: 2, Meta: map[string]string{"a": "b"}, Extents: []*messages.Extent{{Volume: 9}},
		Digests:    &messages.Digests{Sha256: []byte{1}},
		Encryption: &messages.Encryption{Mode: uint32(model.WithCustomerKey), Verifier: []byte{1}},
	})
	assert.True(t, proto.Equal(&messages.FileRow{Version: 5}, listed), "%v", listed)
}
