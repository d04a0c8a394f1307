package routes

import (
	"crypto/md5"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The tests of httpapi show that a failed Barrier fails the request.
func TestBarrier_ARequestThatFindsItsWorkDoneEndsWithOne(t *testing.T) {
	r := newRig(t, options{})
	r.must(request{service: "s3", line: "PUT /models"})
	id := r.find(r.must(request{service: "s3", line: "POST /models/key?uploads"}), `<UploadId>(.*?)<`)
	r.must(request{service: "s3", line: "PUT /models/key?partNumber=1&uploadId=" + id, body: "part"})
	parts := fmt.Sprintf(`<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"%x"</ETag></Part>`+
		`</CompleteMultipartUpload>`, md5.Sum([]byte("part")))
	begun := r.must(request{line: "POST " + base + "/uploads?path=/models/a"})
	upload := base + "/uploads/" + r.find(begun, `"upload_id":"(.*?)"`)
	r.must(request{line: "PUT " + upload + "?part=1", body: "part"})
	for _, c := range []struct {
		request  request
		repeated int // the status
	}{
		{request{service: "s3", line: "POST /models/key?uploadId=" + id, body: parts}, 200},
		{request{line: "POST " + upload + "/complete", body: `{"path":"/models/a","size_bytes":4}`}, 200},
		{request{line: "POST /hub/api/repos/create", body: `{"organization":"org","name":"repo"}`}, 409},
	} {
		r.calls.restart(0)
		r.must(c.request)
		assert.NotContains(t, r.calls.restart(0), "Barrier", "%s has waited for its own commit", c.request.line)
		assert.Equal(t, c.repeated, r.send(c.request).status, c.request.line)
		assert.Contains(t, r.calls.restart(0), "Barrier", "the repetition of %s", c.request.line)
	}
}
