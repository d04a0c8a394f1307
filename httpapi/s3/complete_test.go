package s3

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// uploadParts starts an upload of /pail/a with these parts. It returns the line of its completion, and the ETags.
func (s *site) uploadParts(parts []string, headers ...string) (complete string, etags []string) {
	_, id, _ := strings.Cut(s.want("", "writer", "POST /pail/a?uploads", "", headers...), "<UploadId>")
	target := " /pail/a?uploadId=" + id[:2*uploadIDBytes]
	for i, part := range parts {
		response := s.answers("", s.request("writer", fmt.Sprint("PUT", target, "&partNumber=", i+1), part))
		etags = append(etags, string(response.Header.Peek("ETag")))
	}
	return "POST" + target, etags
}

func partXML(number int, etag string) string {
	return fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", number, etag)
}

func completionXML(parts string) string {
	return "<CompleteMultipartUpload>" + parts + "</CompleteMultipartUpload>"
}

func TestComplete_TakesOnlyPartsAsTheyAreStored(t *testing.T) {
	s := newSite(t)
	line, etags := s.uploadParts([]string{strings.Repeat("a", minPartBytes), "b", "c"})
	first, second, third := partXML(1, etags[0]), partXML(2, etags[1]), partXML(3, etags[2])
	for parts, code := range map[string]string{
		first + partXML(2, etags[2]): "InvalidPart",
		first + partXML(4, etags[2]): "InvalidPart",
		first + first:                "InvalidPartOrder",
		first + second + third:       "EntityTooSmall",
	} {
		s.want(code, "writer", line, completionXML(parts))
	}
	for range 2 {
		s.want("", "writer", line, completionXML(first+third))
	}
	assert.EqualValues(t, minPartBytes+1, s.store.composed.File.SizeBytes)
	s.want("NoSuchUpload", "writer", line, completionXML(first+second))
}

func TestComplete_PassesItsConditionsToTheCatalog(t *testing.T) {
	s := newSite(t)
	line, etags := s.uploadParts([]string{"a"})
	s.want("", "writer", line, completionXML(partXML(1, etags[0])), "If-None-Match: *")
	assert.True(t, s.store.composed.File.Conditions.MustNotExist)

	line, etags = s.uploadParts([]string{"b"})
	version := s.store.rows["default/pail/a"].Version
	s.want("", "writer", line, completionXML(partXML(1, etags[0])), "If-Match: *")
	assert.Equal(t, []uint64{version}, s.store.composed.File.Conditions.Versions)
}
