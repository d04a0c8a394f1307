package s3

import (
	"net/http"
	"strings"

	"tiercel/httpapi/s3/s3err"
)

// addLock rejects a request that asks for an object lock.
func (r *request) addLock(*attributes) error {
	for _, f := range r.amz {
		if strings.HasPrefix(f.Name, "x-amz-object-lock-") {
			return s3err.InvalidRequest("Bucket is missing ObjectLockConfiguration")
		}
	}
	return nil
}

func (r *request) getLockConfiguration() error {
	return s3err.New(http.StatusNotFound, "ObjectLockConfigurationNotFoundError",
		"Object Lock configuration does not exist for this bucket.").With("BucketName", r.bucket)
}
