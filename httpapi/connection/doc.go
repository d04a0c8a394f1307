// Package connection is the first step of the pipeline. It accepts connections within limits (listener.go), adds TLS
// (tls.go), disconnects slow clients (conn.go), paces downloads (pacer.go), limits receive windows (windows.go), and
// explains input that is not HTTP (malformed.go). It learns the clients of load balancers (proxy.go). It knows nothing
// about routes.
package connection
