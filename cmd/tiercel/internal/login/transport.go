package login

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"time"
)

const (
	requestTimeout   = 15 * time.Second
	maxResponseBytes = 1 << 20
)

// plainURL matches URLs without spaces, quotes or backslashes, which a browser or its launcher might read differently.
var plainURL = regexp.MustCompile(`^https?://[\w.~:/?#\[\]@&=+,%-]+$`)

// checkURL returns an error unless a URL is safe to call or to open in a browser.
func checkURL(text string) error {
	u, err := url.Parse(text)
	if err == nil && plainURL.MatchString(text) && u.User == nil && u.Hostname() != "" &&
		(u.Scheme == "https" || u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()) {
		return nil
	}
	return fmt.Errorf("%.200q is not a plain https:// URL; ask the operator to check the issuer", text)
}

// newClient returns a client for an issuer. It trusts only ca, unless that is empty, and follows no redirect.
func newClient(ca string) *http.Client {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(ca))
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true}
	return &http.Client{
		Transport: guarded{transport}, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// guarded checks the URL of each request and limits the size of its response.
type guarded struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (g guarded) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := checkURL(req.URL.String()); err != nil {
		return nil, err
	}
	resp, err := g.next.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponseBytes)
	}
	return resp, err
}
