package httpapi

import (
	_ "embed"
)

// openAPIDocument describes the API in OpenAPI 3.1. A test compares it with the routes.
//
//go:embed openapi.json
var openAPIDocument []byte

//go:embed dashboard.html
var dashboardPage []byte

func (c *call) openAPI() error {
	c.ctx.Response.Header.SetContentTypeBytes(typeJSON)
	c.ctx.Response.SetBodyRaw(openAPIDocument)
	return nil
}

// dashboard answers "/": a page that shows /cluster/status as it changes. It
// loads nothing from elsewhere, and is not allowed to.
func (c *call) dashboard() error {
	h := &c.ctx.Response.Header
	h.SetContentType("text/html; charset=utf-8")
	h.SetCanonical(headerNoSniff, valueNoSniff)
	h.Set("Content-Security-Policy",
		"default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'")
	c.ctx.Response.SetBodyRaw(dashboardPage)
	return nil
}
