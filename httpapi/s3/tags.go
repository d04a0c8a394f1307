package s3

import (
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"tiercel/httpapi/s3/s3err"
)

const (
	fieldTagging                 = "x-amz-tagging"
	maxObjectTags, maxBucketTags = 10, 50
)

// tags are the tags of an object or a bucket.
type tags map[string]string

type tag struct{ Key, Value string }

type tagging struct {
	TagSet struct{ Tag []tag }
}

// tagText matches the characters that S3 allows in a tag.
var tagText = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`)

func errTag(format string, args ...any) *s3err.Error {
	return s3err.New(http.StatusBadRequest, "InvalidTag", format, args...)
}

// checkTags returns a list of tags as a set, if it is within S3's limits.
func checkTags(list []tag, most int) (tags, error) {
	switch {
	case len(list) <= most:
	case most == maxObjectTags:
		return nil, s3err.New(http.StatusBadRequest, "BadRequest", "Object tags cannot be greater than %d", most)
	default:
		return nil, s3err.New(http.StatusBadRequest, "BadRequest", "Bucket tag count cannot be greater than %d", most)
	}
	all := make(tags, len(list))
	for _, t := range list {
		switch _, twice := all[t.Key]; {
		case t.Key == "" || utf8.RuneCountInString(t.Key) > 128 || !tagText.MatchString(t.Key):
			return nil, errTag("The TagKey you have provided is invalid").With("TagKey", t.Key)
		case utf8.RuneCountInString(t.Value) > 256 || !tagText.MatchString(t.Value):
			return nil, errTag("The TagValue you have provided is invalid").
				With("TagKey", t.Key).With("TagValue", t.Value)
		case twice:
			return nil, errTag("Cannot provide multiple Tags with the same key").With("TagKey", t.Key)
		}
		all[t.Key] = t.Value
	}
	return all, nil
}

// parseTags reads x-amz-tagging.
func parseTags(header string) (tags, error) {
	// ParseQuery rejects a bare ";". Escape it, so that checkTags reports it as an invalid character of a tag.
	query, err := url.ParseQuery(strings.ReplaceAll(header, ";", "%3B"))
	var list []tag
	for _, key := range slices.Sorted(maps.Keys(query)) {
		// err only marks the header as invalid. The client gets the error below.
		if list = append(list, tag{key, query[key][0]}); key == "" || len(query[key]) > 1 {
			err = s3err.MalformedXML
		}
	}
	if err != nil {
		return nil, s3err.InvalidArgument(fieldTagging, header, "The header 'x-amz-tagging' shall be encoded as UTF-8 "+
			"then URLEncoded URL query parameters without tag name duplicates.")
	}
	return checkTags(list, maxObjectTags)
}

func decodeTags(text []byte, most int) (tags, error) {
	var in tagging
	if err := decodeXML(text, "Tagging", &in); err != nil {
		return nil, err
	}
	return checkTags(in.TagSet.Tag, most)
}

func (r *request) tagsInBody(most int) (tags, error) { return decodeTags(r.document, most) }

// encode returns the value of metaTags.
func (t tags) encode() string {
	query := make(url.Values, len(t))
	for key, value := range t {
		query.Set(key, value)
	}
	return query.Encode()
}

// storedTags reverses encode.
func storedTags(text string) tags {
	query, _ := url.ParseQuery(text) // it keeps the pairs that are valid
	all := make(tags, len(query))
	for key := range query {
		all[key] = query.Get(key)
	}
	return all
}

func (r *request) addTags(a *attributes) error {
	header := r.field(fieldTagging)
	if header == "" {
		return nil
	}
	all, err := parseTags(header)
	a.meta.Set(metaTags, all.encode())
	return err
}

// replyTags responds with stored tags, in the order of their keys.
func (r *request) replyTags(stored string) error {
	var out tagging
	all := storedTags(stored)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		out.TagSet.Tag = append(out.TagSet.Tag, tag{key, all[key]})
	}
	return r.reply("Tagging", out)
}

func (r *request) getObjectTags() error {
	row, err := r.existing(r.object)
	if err != nil {
		return err
	}
	r.setHeader(headerVersion, versionHeader(row))
	return r.replyTags(metaTags.In(row.Meta))
}

func (r *request) putObjectTags() error {
	all, err := r.tagsInBody(maxObjectTags)
	if err != nil {
		return err
	}
	return r.setObjectTags(all)
}

func (r *request) deleteObjectTags() error { return r.noContent(r.setObjectTags(nil)) }

func (r *request) setObjectTags(all tags) error {
	if _, err := r.existing(r.object); err != nil {
		return err
	}
	return r.setAttribute(metaTags, all.encode())
}

func (r *request) getBucketTags() error {
	stored, err := r.setting((*bucketRow).GetTags, "NoSuchTagSet", "The TagSet does not exist.")
	if err != nil {
		return err
	}
	return r.replyTags(stored)
}

func (r *request) putBucketTags() error {
	all, err := r.tagsInBody(maxBucketTags)
	if err != nil {
		return err
	}
	return r.noContent(r.changeSettings(func(b *bucketRow) { b.Tags = all.encode() }, nil))
}
