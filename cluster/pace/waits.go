package pace

import "time"

// Resource is something for which a client's request can wait. Each has one owner, which limits its use and reports
// the waits (docs/design.md "Flow control").
type Resource string

// The resources of a write, in the order in which it needs them, and then those of a read.
const (
	InboundLink  Resource = "inbound_link"
	UploadTurn   Resource = "upload_turn"
	BodyMemory   Resource = "body_memory"
	UploadWindow Resource = "upload_window"
	Master       Resource = "master"
	TierWindow   Resource = "tier_window"
	Volume       Resource = "volume"
	Replicas     Resource = "replicas"
	PeerWindow   Resource = "peer_window"
	PathOrder    Resource = "path_order"
	BulkTurn     Resource = "bulk_turn"
	Log          Resource = "log"
	HolderWindow Resource = "holder_window"
	OutboundLink Resource = "outbound_link"
)

// Resources lists all resources.
var Resources = []Resource{
	InboundLink, UploadTurn, BodyMemory, UploadWindow, Master, TierWindow, Volume, Replicas, PeerWindow, PathOrder,
	BulkTurn, Log, HolderWindow, OutboundLink,
}

// Waits receives the time that was spent waiting for a resource. It must be safe for concurrent use, and may be nil.
type Waits func(Resource, time.Duration)

// Add reports that each of a number of waiters has waited for d.
func (w Waits) Add(r Resource, waiters int, d time.Duration) {
	if w != nil && waiters > 0 && d > 0 {
		w(r, time.Duration(waiters)*d)
	}
}
