package httpapi

import "tiercel/httpapi/backend"

// What a program needs to configure a server. Package backend declares them, because the handlers use them too.
type (
	Config  = backend.Config
	Gateway = backend.Gateway
	Tokens  = backend.Tokens
	Links   = backend.Links
	Node    = backend.Node
	Action  = backend.Action
)

// Constants of package backend.
const (
	DefaultMaxConnections = backend.DefaultMaxConnections
	Done                  = backend.Done
)
