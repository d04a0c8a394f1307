package upstream

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
	"syscall"

	"tiercel/cluster/model"
)

// transport decides for each request of a redirect chain where it may connect, and whether it carries the token.
type transport struct {
	Config
	// trusted may connect anywhere, also through a proxy. public connects directly, and only to public addresses.
	trusted, public *http.Transport
}

func newTransport(cfg Config) *transport {
	trusted := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DisableCompression: true, MaxResponseHeaderBytes: 64 << 10,
		MaxIdleConns: 32, MaxIdleConnsPerHost: 16, IdleConnTimeout: stallTimeout, TLSHandshakeTimeout: stallTimeout,
	}
	public := trusted.Clone()
	public.Proxy = nil
	// The check follows name resolution, so a name cannot change its address afterwards.
	public.DialContext = (&net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		if to, err := netip.ParseAddrPort(address); err != nil || !isPublic(to.Addr()) {
			return denied("the upstream redirects to an internal address; " + allowAdvice)
		}
		return nil
	}}).DialContext
	return &transport{cfg, trusted, public}
}

const allowAdvice = "if you trust the host, add it to --hub-redirect-hosts"

func denied(format string, args ...any) error {
	return model.Errorf(model.CodePermissionDenied, op, format, args...)
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.staysUpstream(req) {
		token, err := t.token()
		if err != nil {
			return nil, err
		}
		if token != "" {
			req = req.Clone(req.Context())
			req.Header.Set("Authorization", "Bearer "+token)
		}
		return t.trusted.RoundTrip(req)
	}
	if req.URL.Scheme != "https" && t.URL.Scheme == "https" {
		return nil, denied("the upstream redirects to a URL without TLS")
	}
	if slices.ContainsFunc(t.RedirectHosts, func(pattern string) bool {
		host, _ := path.Match(pattern, req.URL.Hostname()) // a malformed pattern matches nothing
		return host || pattern == req.URL.Host
	}) {
		return t.trusted.RoundTrip(req)
	}
	// A proxy resolves the name itself, so the dialer's check of the address would not apply.
	if proxy, err := t.trusted.Proxy(req); proxy != nil || err != nil {
		return nil, denied("the upstream redirects to %.100q, whose address cannot be checked behind a proxy; "+
			allowAdvice, req.URL.Hostname())
	}
	return t.public.RoundTrip(req)
}

// staysUpstream reports whether a request, and each one that redirected to it, is below the upstream's URL.
func (t *transport) staysUpstream(req *http.Request) bool {
	// The whole chain counts, or another host could redirect back and choose a request that carries the token.
	return t.contains(req.URL) && (req.Response == nil || t.staysUpstream(req.Response.Request))
}

func (c Config) contains(u *url.URL) bool {
	return u.Scheme == c.URL.Scheme && u.Host == c.URL.Host && strings.HasPrefix(path.Clean(u.Path), c.URL.Path+"/")
}

// reserved has the ranges that netip considers global, but that are internal or can embed an internal address.
var reserved = []string{
	"0.0.0.0/8", "100.64.0.0/10", "168.63.129.16/32", "192.0.0.0/24", "198.18.0.0/15", "240.0.0.0/4",
	"::/3", "2001::/32", "2002::/16", "fec0::/10",
}

func isPublic(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	return a.IsGlobalUnicast() && !a.IsPrivate() &&
		!slices.ContainsFunc(reserved, func(p string) bool { return netip.MustParsePrefix(p).Contains(a) })
}
