package s3

import (
	"context"
	"encoding/xml"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
)

// keys appends the keys and common prefixes of a page to others.
func (p *page) keys(others ...*string) []*string {
	for i := range p.objects {
		others = append(others, p.objects[i].Key)
	}
	for _, common := range p.prefixes {
		others = append(others, common.Prefix)
	}
	return others
}

// encodeKeys escapes keys in place if the request asks for it. XML cannot carry every character of a key.
func encodeKeys(ctx context.Context, keys []*string) (types.EncodingType, error) {
	encoding := types.EncodingType(requestOf(ctx).query("encoding-type"))
	if encoding == "" {
		return "", nil
	}
	if encoding != types.EncodingTypeUrl {
		return "", model.Errorf(model.CodeInvalidArgument, "list", `encoding-type must be "url"`)
	}
	for _, key := range keys {
		if key != nil {
			*key = httpbinding.EscapePath(*key, false)
		}
	}
	return encoding, nil
}

// versionEntry is a version or a delete marker in a list.
type versionEntry struct {
	element string
	value   any
}

// MarshalXML implements xml.Marshaler.
func (v versionEntry) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	start.Name.Local = v.element
	return e.EncodeElement(v.value, start)
}

// marshalVersions keeps versions and delete markers in one order. The library would put all markers first.
func marshalVersions(head *s3response.ListVersionsResult, entries []versionEntry) ([]byte, error) {
	text, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ ListVersionsResult"`
		*s3response.ListVersionsResult
		Entries []versionEntry
	}{ListVersionsResult: head, Entries: entries})
	return append([]byte(xml.Header), text...), err
}
