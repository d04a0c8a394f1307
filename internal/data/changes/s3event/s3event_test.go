package s3event

import (
	"crypto/md5"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// The expected names, keys and ETags were recorded from MinIO RELEASE.2025-01-20T14-49-07Z, unless a case says
// otherwise. The drill TestFromMinIO_Events compares with a running one.

type changeRow = messages.ChangeRow

func hello() *messages.FileRow {
	sum := md5.Sum([]byte("hello"))
	return &messages.FileRow{Version: 7, SizeBytes: 5, Digests: &messages.Digests{Md5: sum[:]}}
}

func changeOf(row *changeRow) *messages.Change {
	return &messages.Change{Row: row, Cursor: &messages.ChangeCursor{Number: 26}}
}

func written(path string) *messages.Change {
	return changeOf(&changeRow{Path: path, Type: messages.ChangeRow_PUT, File: hello()})
}

var everything = []*messages.NotificationRule{{Events: []string{"s3:ObjectCreated:*", "s3:ObjectRemoved:*"}}}

// objectIn returns the object of a body or a line.
func objectIn(t *testing.T, text []byte) object {
	t.Helper()
	var sent struct{ Records []record }
	require.NoError(t, json.Unmarshal(text, &sent))
	require.Len(t, sent.Records, 1)
	return sent.Records[0].S3.Object
}

func TestNotification_IsMinIOsWithoutTheFactsOfTheRequest(t *testing.T) {
	c := written("/pail/plain")
	c.Row.AtUnixMs = 1799161416169
	assert.JSONEq(t, `{"EventName":"s3:ObjectCreated:Put","Key":"pail/plain","Records":[{"eventVersion":"2.0",
		"eventSource":"minio:s3","awsRegion":"","eventTime":"2027-01-05T15:03:36.169Z",
		"eventName":"s3:ObjectCreated:Put","s3":{"s3SchemaVersion":"1.0","configurationId":"Config",
		"bucket":{"name":"pail","ownerIdentity":{"principalId":"acme"},"arn":"arn:aws:s3:::pail"},
		"object":{"key":"plain","size":5,"eTag":"5d41402abc4b2a76b9719d911017c592",
		"sequencer":"000001A2E66089E9000000000000001A"}}}]}`, string(Notification("acme", everything, c)))
}

func TestKeys_AreEncodedForWebhooksButNotInStreams(t *testing.T) {
	for _, c := range []struct{ path, key, encoded string }{
		{"/pail/a b+c%d/é ü&=?#~*.txt", "a b+c%d/é ü&=?#~*.txt", "a+b%2Bc%25d%2F%C3%A9+%C3%BC%26%3D%3F%23~%2A.txt"},
		{"/pail/dir/.s3-directory", "dir/", "dir%2F"},
		{"/pail/.~/a/.~/b", "/a//b", "%2Fa%2F%2Fb"}, // MinIO has no such keys
	} {
		body := Notification("acme", everything, written(c.path))
		assert.Equal(t, c.encoded, objectIn(t, body).Key)
		var top struct{ Key string }
		require.NoError(t, json.Unmarshal(body, &top))
		assert.Equal(t, "pail/"+c.key, top.Key)
		e, _ := Of(written(c.path))
		assert.Equal(t, c.key, objectIn(t, e.Line("acme")).Key)
	}
}

func TestOf_NamesEachChange(t *testing.T) {
	for change, want := range map[string]string{
		"PUT WRITE":           "s3:ObjectCreated:Put",
		"PUT COPY":            "s3:ObjectCreated:Copy",
		"PUT MULTIPART":       "s3:ObjectCreated:CompleteMultipartUpload",
		"ATTRIBUTES METADATA": "s3:ObjectCreated:PutTagging",
		"ATTRIBUTES LOCK":     "s3:ObjectCreated:PutRetention",
		"DELETE REMOVE":       "s3:ObjectRemoved:Delete",
		// These were not recorded.
		"DELETE EXPIRY":   "s3:ObjectRemoved:Delete",
		"DELETE MOVE":     "s3:ObjectRemoved:Delete",
		"PUT MOVE":        "s3:ObjectCreated:Copy",
		"PUT ROLLBACK":    "s3:ObjectCreated:Copy",
		"PUT REMOVE":      "s3:ObjectCreated:Put", // an older version has become the current one
		"PUT PUBLISH":     "s3:ObjectCreated:Put",
		"ATTRIBUTES ACL":  "s3:ObjectAcl:Put",
		"ATTRIBUTES TIER": "s3:ObjectTransition:Complete",
		"ATTRIBUTES LINK": "s3:ObjectCreated:Copy",
		"RELEASE PUBLISH": "",
	} {
		kind, cause, _ := strings.Cut(change, " ")
		e, ok := Of(changeOf(&changeRow{
			Path: "/pail/a", Type: messages.ChangeRow_Type(messages.ChangeRow_Type_value[kind]),
			Cause: messages.ChangeRow_Cause(messages.ChangeRow_Cause_value[cause]),
		}))
		assert.Equal(t, want, e.Name, change)
		assert.Equal(t, want != "", ok, change)
	}
}

func TestOf_SkipsFilesThatAreNoObjects(t *testing.T) {
	for _, path := range []string{"/pail", "/No_Bucket/a", "/lost+found/a", "/pail/.s3-directory"} {
		assert.Nil(t, Notification("acme", everything, written(path)), path)
	}
}

func TestRecord_DescribesTheFileAsAListingDoes(t *testing.T) {
	const md5Hex = "5d41402abc4b2a76b9719d911017c592"
	versioned := hello()
	versioned.Versioned = true
	versioned.FirstVersion = 3 // it has changed its tier since
	parts := hello()
	parts.Digests.Parts = 2
	for _, c := range []struct {
		file *messages.FileRow
		name string
		want object
	}{
		{versioned, put, object{Size: new(uint64(5)), ETag: md5Hex, VersionID: "3"}},
		{parts, put, object{Size: new(uint64(5)), ETag: md5Hex + "-2"}},
		{&messages.FileRow{Version: 10, Crc32C: 255}, put,
			object{Size: new(uint64(0)), ETag: "00000000000000000000000a000000ff-1"}},
		{nil, deleted, object{}},
		{&messages.FileRow{Version: 9, DeleteMarker: true, Versioned: true}, marked, object{VersionID: "9"}},
		{&messages.FileRow{Version: 9, DeleteMarker: true}, marked, object{VersionID: "null"}},
	} {
		row := &changeRow{Path: "/pail/a", Type: messages.ChangeRow_DELETE, File: c.file}
		if c.name == put {
			row.Type = messages.ChangeRow_PUT
		}
		e, _ := Of(changeOf(row))
		assert.Equal(t, c.name, e.Name)
		got := objectIn(t, e.Line("acme"))
		got.Key = ""
		got.Sequencer = ""
		assert.Equal(t, c.want, got)
	}
}

func TestSequencer_RisesWithinAFeedAndWhenItIsReplaced(t *testing.T) {
	last := ""
	for _, at := range [][3]uint64{{9, 15}, {9, 16}, {16, 17}, {4, 18, 12}, {17, 1}} {
		c := written("/pail/a")
		c.Row.AtUnixMs = int64(at[0])
		c.Row.BehindMs = at[2]
		c.Cursor.Number = at[1]
		next := objectIn(t, Notification("acme", everything, c)).Sequencer
		assert.Greater(t, next, last)
		last = next
	}
}

func TestFilter_SelectsByNameAndKey(t *testing.T) {
	e := Event{Name: put, Key: "photos/2026/a.jpg"}
	for _, c := range []struct {
		event, prefix, suffix string
		want                  bool
	}{
		{"s3:ObjectCreated:*", "", "", true},
		{"s3:ObjectCreated:Post", "", "", true},
		{"s3:ObjectCreated:Copy", "", "", false},
		{"s3:ObjectRemoved:*", "", "", false},
		{"s3:ObjectAccessed:*", "", "", false},
		{put, "photos/", ".jpg", true},
		{put, "photos/2026/a.jpg", "photos/2026/a.jpg", true},
		{put, "2026/", "", false},
		{put, "", ".jp", false},
		{put, "photos/*/a", "*.jpg", true},
		{put, "photos/*/b", "", false},
		{put, "", "a.jpg*g", false},
		{put, "photos/????", "", false},
	} {
		assert.Equal(t, c.want, Filter{[]string{c.event}, c.prefix, c.suffix}.Selects(e), "%+v", c)
	}
}

func TestNotification_NamesTheFirstRuleThatSelectsIt(t *testing.T) {
	rules := []*messages.NotificationRule{
		{Id: "other", Events: []string{put}, KeySuffix: ".png"},
		{Id: "first", Events: []string{put}, KeyPrefix: "a"},
		{Id: "second", Events: []string{put}, KeySuffix: ".jpg"},
	}
	assert.Contains(t, string(Notification("acme", rules, written("/pail/a.jpg"))), `"configurationId":"first"`)
	assert.Nil(t, Notification("acme", rules, written("/pail/b.gif")))
}

func TestFilter_MustBeAbleToSelectAnEvent(t *testing.T) {
	for events, valid := range map[string]bool{
		"s3:ObjectCreated:* s3:ObjectRemoved:* s3:ObjectAccessed:*": true, // the default of mc
		"s3:ObjectCreated:* s3:BucketCreated:* s3:BucketRemoved:*":  true,
		"s3:ObjectTagging:*": true,

		"": false, "s3:ObjectAccessed:*": false, "s3:LifecycleExpiration:*": false,
		"s3:ObjectCreated:* s3:ObjectCreated:Foo": false, "s3:ObjectCreated:* ObjectAccessed:*": false,
		strings.Repeat(put+" ", maxEvents+1): false,
	} {
		assert.Equal(t, valid, Filter{Events: strings.Fields(events)}.Check() == nil, events)
	}
	assert.Error(t, Filter{Events: []string{put}, Prefix: "\xff"}.Check())
	assert.Error(t, Filter{Events: []string{put}, Suffix: strings.Repeat("a", model.MaxS3KeyBytes+1)}.Check())
}
