package httpapi

import (
	_ "embed"
)

// openAPIDocument describes the API in OpenAPI 3.1. A test compares it with the routes.
//
//go:embed openapi.json
var openAPIDocument []byte

func (c *call) openAPI() error {
	c.ctx.Response.Header.SetContentTypeBytes(typeJSON)
	c.ctx.Response.SetBodyRaw(openAPIDocument)
	return nil
}
