// Package peer carries the calls of a link to the other cluster, over its HTTP API.
//
// It owns the file of --link-secrets and the connections. It refuses to send a token in the clear beyond loopback, or
// to an endpoint that the file does not allow, and it follows no redirect.
//
//	secrets:
//	  - name: west            # the token_name of a link
//	    token: tiercel_…      # of the role link, made in the other cluster
//	    ca: west-ca.crt       # optional; relative to this file
//	    endpoints: [https://west-1.example:8880]  # optional: the token goes nowhere else
//
// Read dialer.go (which endpoint gets a call), then endpoint.go (one request).
package peer
