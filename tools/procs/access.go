package procs

import "net/http"

func (o *Options) scheme() string {
	if o.TLS != nil {
		return "https"
	}
	return "http"
}

// transport returns a transport that uses Token, TLS and Network, or nil if none is set.
func (o *Options) transport() http.RoundTripper {
	if o.Network != nil {
		return &bearer{o.Token, &http.Transport{TLSClientConfig: o.TLS, DialContext: o.Network.Client.Dial}}
	}
	if o.Token == "" && o.TLS == nil {
		return nil
	}
	return &bearer{o.Token, &http.Transport{TLSClientConfig: o.TLS}}
}

// bearer adds a token to requests.
type bearer struct {
	token string
	next  http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (b *bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.token != "" && r.Header.Get("Authorization") == "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return b.next.RoundTrip(r)
}
