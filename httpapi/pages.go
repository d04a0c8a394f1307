package httpapi

import (
	_ "embed"

	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
)

// openAPIDocument describes the API in OpenAPI 3.1. A test compares it with the routes.
//
//go:embed openapi.json
var openAPIDocument []byte

func serveOpenAPI(c *request.Call) error {
	c.HTTP.Response.Header.SetContentTypeBytes(render.TypeJSON)
	c.AnswerConstant(openAPIDocument)
	return nil
}
