package api

// HeaderNode is the response header of /healthz with the node's id. A client compares it before it sends credentials to
// an address that it has learned from a NodeList.
const HeaderNode = "X-Storage-Node"

// MaxNodes is the most entries that a NodeList has.
const MaxNodes = 64

// NodeList is the response to GET /nodes.
type NodeList struct {
	NodeID string `json:"node_id"` // of the node that responded
	DC     string `json:"dc"`      // its datacenter
	Nodes  []Node `json:"nodes"`
}

// Node is a healthy node that serves clients.
type Node struct {
	NodeID string `json:"node_id"`
	URL    string `json:"url"`
	DC     string `json:"dc"`
}

// Locations is the response to GET /files/{path}?locate for large content. It is a hint: any node serves any range.
type Locations struct {
	Ranges []Location `json:"ranges"` // ascending; the end of a huge file may be missing
}

// Location names the nodes that hold a range of a file.
type Location struct {
	OffsetBytes int64    `json:"offset_bytes"`
	LengthBytes int64    `json:"length_bytes"`
	NodeIDs     []string `json:"node_ids"` // empty for coded content
}

// InitResult is the answer to POST /cluster/init.
type InitResult struct {
	ClusterID string `json:"cluster_id"`
	// Already is true if the cluster existed before the request.
	Already bool `json:"already"`
	// NotJoined has the addresses of the nodes that had not joined the cluster when the answer was due.
	NotJoined []string `json:"not_joined,omitempty"`
}
