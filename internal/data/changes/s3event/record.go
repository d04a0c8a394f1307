package s3event

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"tiercel/messages"
)

// record is an event in JSON. See "Event message structure" in the user guide of Amazon S3.
type record struct {
	EventVersion string `json:"eventVersion"`
	EventSource  string `json:"eventSource"`
	Region       string `json:"awsRegion"` // empty, as in a MinIO without a region
	EventTime    string `json:"eventTime"`
	EventName    string `json:"eventName"`
	S3           entity `json:"s3"`
}

type entity struct {
	SchemaVersion   string `json:"s3SchemaVersion"`
	ConfigurationID string `json:"configurationId"`
	Bucket          bucket `json:"bucket"`
	Object          object `json:"object"`
}

type bucket struct {
	Name  string   `json:"name"`
	Owner identity `json:"ownerIdentity"`
	ARN   string   `json:"arn"`
}

type identity struct {
	PrincipalID string `json:"principalId"`
}

type object struct {
	Key       string  `json:"key"`
	Size      *uint64 `json:"size,omitempty"`
	ETag      string  `json:"eTag,omitempty"`
	VersionID string  `json:"versionId,omitempty"`
	Sequencer string  `json:"sequencer"`
}

// defaultConfiguration is the configurationId that MinIO gives all events.
const defaultConfiguration = "Config"

// Notification returns the body of the request that a change causes to a webhook, or nil if none of the webhook's rules
// selects it. The first rule that does names the configuration. The key of the record is URL-encoded, as by Amazon S3
// and MinIO.
func Notification(tenant string, rules []*messages.NotificationRule, c *messages.Change) []byte {
	e, ok := Of(c)
	at := slices.IndexFunc(rules, func(rule *messages.NotificationRule) bool { return ok && FilterOf(rule).Selects(e) })
	if at < 0 {
		return nil
	}
	r := e.record(tenant, url.QueryEscape(e.Key))
	r.S3.ConfigurationID = cmp.Or(rules[at].Id, defaultConfiguration)
	return encode(struct {
		EventName, Key string
		Records        []record
	}{e.Name, e.Bucket + "/" + e.Key, []record{r}})
}

// Line returns a line of ListenBucketNotification. MinIO does not encode the key there, and its clients rely on that.
func (e Event) Line(tenant string) []byte {
	return append(encode(struct{ Records []record }{[]record{e.record(tenant, e.Key)}}), '\n')
}

func encode(value any) []byte {
	text, _ := json.Marshal(value) // strings and integers cannot fail
	return text
}

func (e Event) record(tenant, key string) record {
	row := e.change.Row
	// The number rises with each change of a feed, but begins again in a new feed and falls in a recovery. So the time
	// precedes it. BehindMs keeps that from falling within a feed if the next master's clock is behind.
	unixMs := uint64(row.AtUnixMs) + row.BehindMs
	o := object{Key: key, Sequencer: fmt.Sprintf("%016X%016X", unixMs, e.change.Cursor.GetNumber())}
	file := row.File
	if file != nil && !file.DeleteMarker {
		o.Size = new(file.SizeBytes)
		o.ETag = ETag(file)
	}
	switch {
	case file.GetVersioned():
		o.VersionID = strconv.FormatUint(file.VersionID(), 10)
	case file.GetDeleteMarker(): // versioning is suspended
		o.VersionID = "null"
	}
	return record{
		EventVersion: "2.0", EventSource: "minio:s3", EventName: e.Name,
		EventTime: time.UnixMilli(row.AtUnixMs).UTC().Format("2006-01-02T15:04:05.000Z"),
		S3: entity{
			SchemaVersion: "1.0", ConfigurationID: defaultConfiguration, Object: o,
			Bucket: bucket{Name: e.Bucket, Owner: identity{tenant}, ARN: "arn:aws:s3:::" + e.Bucket},
		},
	}
}
