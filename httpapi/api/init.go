package api

// InitResult is the answer to POST /cluster/init.
type InitResult struct {
	ClusterID string `json:"cluster_id"`
	// Already is true if the cluster existed before the request.
	Already bool `json:"already"`
	// NotJoined has the addresses of the nodes that had not joined the cluster when the answer was due.
	NotJoined []string `json:"not_joined,omitempty"`
}
