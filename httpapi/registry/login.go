package registry

import (
	"encoding/base64"
	"strings"

	"tiercel/httpapi/request"
)

// Clients follow Docker's token flow (https://distribution.github.io/distribution/spec/auth/token/). A challenge for
// basic authentication would be simpler, but Docker then cannot pull a public image without a login, and a pull-through
// registry sends no credentials.
//
// The password is a Tiercel token, and the bearer token is that same token. So the registry has no credentials of its
// own, and each request is checked against the present grants, like any other.

// visitorToken is the bearer token of a client without a login. It gives no more than a request without a token.
const visitorToken = "anonymous"

// tokenSeconds is when a client asks for its token again, which checks the password again.
const tokenSeconds = 3600

// credentials is the request.Route.Credentials of the registry. It ignores the name of the user.
func credentials(c *request.Call) error {
	scheme, value, _ := strings.Cut(string(c.Headers.Authorization), " ")
	switch value = strings.TrimSpace(value); {
	case strings.EqualFold(scheme, "Basic"):
		// A malformed value stays as it is, and is rejected as any other that is not a bearer token.
		if pair, err := base64.StdEncoding.DecodeString(value); err == nil {
			_, password, _ := strings.Cut(string(pair), ":")
			c.Headers.Authorization = nil
			// A secret that was made from a file often ends with a newline.
			if password = strings.TrimSpace(password); password != "" {
				c.Headers.Authorization = []byte("Bearer " + password)
			}
		}
	case strings.EqualFold(scheme, "Bearer") && value == visitorToken:
		c.Headers.Authorization = nil
	}
	return nil
}

// issueToken answers with the token that the request has been authenticated with. It ignores the requested scope.
func issueToken(c *request.Call) error {
	if err := c.DecideEach(); err != nil {
		return err
	}
	token := visitorToken
	if _, secret, found := strings.Cut(string(c.Headers.Authorization), " "); found && c.Env.Config.Tokens != nil {
		token = secret
	}
	c.HTTP.Response.Header.Set("Cache-Control", "no-store")
	return c.AnswerValue(map[string]any{"token": token, "access_token": token, "expires_in": tokenSeconds})
}

// challenge returns the WWW-Authenticate header of a 401.
func challenge(c *request.Call) string {
	text := `Bearer realm="` + strings.ReplaceAll(c.Origin(), `"`, "") + tokenPath + `",service="tiercel"`
	// Without an error, containerd would fetch the same token again, five times.
	switch {
	case c.Headers.Authorization != nil:
		return text + `,error="invalid_token"`
	case len(c.HTTP.Request.Header.Peek("Authorization")) > 0:
		return text + `,error="insufficient_scope"`
	}
	return text
}
