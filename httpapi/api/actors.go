package api

// Actors is the response of GET /cluster/actors.
type Actors struct {
	Actors      []Actor  `json:"actors"`
	Unreachable []string `json:"unreachable"`
}

// Actor is one running actor.
type Actor struct {
	Node     string `json:"node"`
	Path     string `json:"path"`
	Restarts uint64 `json:"restarts"`
	Mailbox  uint64 `json:"mailbox"`
}
