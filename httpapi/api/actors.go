package api

// Actors is the response of GET /cluster/actors.
type Actors struct {
	Actors      []Actor  `json:"actors"`
	Unreachable []string `json:"unreachable" names:""`
}

// Actor is one running actor.
type Actor struct {
	Node     string `json:"node"`
	NodeName string `json:"node_name,omitempty" names:"Node"`
	Path     string `json:"path"`
	Restarts uint64 `json:"restarts"`
	Mailbox  uint64 `json:"mailbox"`
}
