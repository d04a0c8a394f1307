package coordinator

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/quota"
)

var (
	// maxQuotaLookups bounds the writes of one lookup in the catalog.
	maxQuotaLookups = runtime.NewKnob("coordinator.maxQuotaLookups", 1024, 1)
	// routeTimeout is how long large writes wait for their own volume before they use the ordinary ones.
	routeTimeout = runtime.NewKnob("coordinator.routeTimeout", 2*time.Second, 10*time.Millisecond)
	// quotaLease is how long a reservation lasts without renewal.
	quotaLease = runtime.NewKnob("coordinator.quotaLease", quota.Lease, time.Millisecond)
	// usageTimeout bounds the wait for the catalog's answer, which is lost if an actor restarts.
	usageTimeout = runtime.NewKnob("coordinator.usageTimeout", 2*time.Second, 10*time.Millisecond)
	// maxReplyItems bounds one reply that travels to another node.
	maxReplyItems = runtime.NewKnob("coordinator.maxReplyItems", 2000, 1)
	// maxProposeBytes bounds the commands of one Propose, which stays on this node.
	maxProposeBytes = runtime.NewKnob("coordinator.maxProposeBytes", 8<<20, 1)
	// probeLogAfter is how long the log must have applied no proposal before a command in flight is proposed again.
	probeLogAfter = runtime.NewKnob("coordinator.probeLogAfter", time.Second, 50*time.Millisecond)
	// expiryTimeout is how long an Expire may be without an outcome before the next one is proposed.
	expiryTimeout = runtime.NewKnob("coordinator.expiryTimeout", time.Second, 10*time.Millisecond)
	// maxAnnouncedPeers bounds the changes in one announcement, which goes to every node twice a second. If there are
	// more, nodes ask other members for them.
	maxAnnouncedPeers = runtime.NewKnob("coordinator.maxAnnouncedPeers", 200, 1)
)
