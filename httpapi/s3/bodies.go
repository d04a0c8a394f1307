package s3

import (
	"sync/atomic"

	"github.com/versity/versitygw/s3err"
)

const (
	// maxRequestBytes bounds each body that is not the content of an object. The library holds such a body in memory.
	// The longest one completes an upload of 10,000 parts.
	maxRequestBytes = 4 << 20
	// maxFormsBytes bounds all HTML forms under way. The signature of a form is in its body, so anybody can make the
	// library read one.
	maxFormsBytes = 64 << 20
)

// checkBody refuses a body that would be held in memory, if it is too large or of unknown size.
func (r *request) checkBody() error {
	switch size := r.http.Request.Header.ContentLength(); {
	case r.putsContent() && r.header("X-Amz-Copy-Source") == "":
		return nil
	case size == -1:
		return s3err.GetAPIError(s3err.ErrMissingContentLength)
	case size > maxRequestBytes:
		return s3err.GetAPIError(s3err.ErrEntityTooLarge)
	}
	return nil
}

// formMemory counts the declared bytes of the forms under way.
type formMemory struct{ bytes atomic.Int64 }

// hold calls serve, unless r is a form for which there is no room.
func (m *formMemory) hold(r *request, serve func()) error {
	if r.isForm() {
		size := int64(max(r.http.Request.Header.ContentLength(), 0))
		defer m.bytes.Add(-size)
		if m.bytes.Add(size) > maxFormsBytes {
			return s3err.GetAPIError(s3err.ErrSlowDown)
		}
	}
	serve()
	return nil
}
