package s3

import (
	"tiercel/httpapi/s3/cors"
	"tiercel/httpapi/s3/signature"
)

// corsRules returns the CORS rules of the bucket, or nil. A request that was not authenticated gets the rules in the
// tenant of the key that it claims. They only choose headers of the response.
func (r *request) corsRules() (*cors.Config, error) {
	if r.Tenant == "" && isBucketName(r.bucket) {
		claimed, _ := r.identify(signature.ClaimedKey(&r.wire), r.param(paramTenant)) // no tenant after an error
		r.Tenant = claimed.Tenant
	}
	if r.Tenant == "" {
		return nil, nil
	}
	b, err := r.recordOf(r.bucket)
	if b == nil {
		return nil, err
	}
	return b.cors, nil
}

func (r *request) preflight() error {
	rules, err := r.corsRules()
	if err != nil {
		return err
	}
	return rules.Preflight(&r.http.Request.Header, &r.http.Response.Header)
}

// addCORSHeaders lets a page read the response, also an error. If the rules cannot be read, the page cannot.
func (r *request) addCORSHeaders() {
	rules, _ := r.corsRules()
	rules.Apply(string(r.http.Request.Header.Peek("Origin")), r.method, &r.http.Response.Header)
}

func (r *request) getCORS() error {
	text, err := r.setting((*bucketRow).GetCors, "NoSuchCORSConfiguration", "The CORS configuration does not exist")
	if err != nil {
		return err
	}
	rules, err := cors.Parse([]byte(text))
	if err != nil {
		return err
	}
	return r.replyRaw("application/xml", rules.XML())
}

func (r *request) putCORS() error {
	rules, err := cors.Parse(r.document)
	if err != nil {
		return err
	}
	return r.changeSettings(func(b *bucketRow) { b.Cors = string(rules.XML()) }, nil)
}
