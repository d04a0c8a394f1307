package request

import (
	"net"
	"net/url"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
)

// Origin returns the scheme and host by which the client reached the node, for protocols that need an absolute URL.
func (c *Call) Origin() string {
	if c.Env.Config.TLS != nil || string(c.HTTP.Request.Header.Peek("X-Forwarded-Proto")) == "https" {
		return "https://" + string(c.HTTP.Host())
	}
	return "http://" + string(c.HTTP.Host())
}

// checkBrowser keeps web sites from using a node without tokens through a visitor's browser. With tokens there is
// nothing to check, because a browser never adds a token by itself.
func (c *Call) checkBrowser() error {
	// Of the open routes, only the dashboard at "/" is checked.
	if c.Env.Config.Tokens != nil || (c.Route.Needs.Open && c.Route.Pattern != "/") { // probes come under any name
		return nil
	}
	if host := c.HTTP.Request.Header.Host(); !c.Env.Config.Hosts.Trusts(string(host)) {
		return model.Errorf(model.CodePermissionDenied, "authorize",
			"a node without tokens does not answer to the name %q, because a web site could point its own name at "+
				"this node; use the IP address, or start the node with --allowed-hosts NAME or --secure",
			parse.Clip(string(host)))
	}
	if c.Route.protocol != nil {
		return checkOrigin(c.HTTP, localPage)
	}
	return checkOrigin(c.HTTP, ownPage)
}

// checkOrigin refuses a write by a page that is not trusted. Browsers send Origin with every method but GET and HEAD;
// other clients send none.
func checkOrigin(ctx *fasthttp.RequestCtx, trusted func(origin *url.URL, host string) bool) error {
	if ctx.IsGet() || ctx.IsHead() {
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
			"or start it with --secure or --auth-tokens",
		parse.Clip(string(sent)))
}

// ownPage reports whether a page came from this node, whose name has been checked before.
func ownPage(origin *url.URL, host string) bool { return origin.Host == host }

// localPage reports whether a page came from the browser's own machine, as a web application in development does.
func localPage(origin *url.URL, _ string) bool {
	return origin.Hostname() == "localhost" || net.ParseIP(origin.Hostname()).IsLoopback()
}
