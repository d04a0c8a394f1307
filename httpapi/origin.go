package httpapi

import (
	"net"
	"net/url"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
)

// checkOrigin keeps web sites from changing a node without tokens through a visitor's browser. Browsers send Origin
// with every method but GET and HEAD; other clients send none. With tokens there is nothing to check, because a browser
// never adds a token by itself.
func (s *Server) checkOrigin(ctx *fasthttp.RequestCtx, trusted func(origin *url.URL, host string) bool) error {
	if s.cfg.Tokens != nil || ctx.IsGet() || ctx.IsHead() {
		return nil
	}
	sent := ctx.Request.Header.Peek("Origin")
	if len(sent) == 0 {
		return nil
	}
	if origin, err := url.Parse(string(sent)); err == nil && trusted(origin, string(ctx.Host())) {
		return nil
	}
	return model.Errorf(model.CodePermissionDenied, "authorize",
		"a page from %q may not use a node without tokens; open the node by its IP address, "+
			"or start it with --auth-tokens",
		clip(string(sent)))
}

// ownPage reports whether a page came from this node. A DNS name proves nothing: its owner can point it at this node
// after the page has loaded.
func ownPage(origin *url.URL, host string) bool {
	return origin.Host == host && (origin.Hostname() == "localhost" || net.ParseIP(origin.Hostname()) != nil)
}

// localPage reports whether a page came from the browser's own machine, as a web application in development does.
func localPage(origin *url.URL, _ string) bool {
	return origin.Hostname() == "localhost" || net.ParseIP(origin.Hostname()).IsLoopback()
}
