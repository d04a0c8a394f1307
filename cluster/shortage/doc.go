// Package shortage warns operators when a cluster has too few workers: tiers lack copies, writes wait, or failover is
// impossible. The warnings appear in /cluster/status and in the answer to the request that causes them.
//
// It decides nothing, and is pure: rows come in, sentences go out. It asks cluster/license,
// cluster/tier and cluster/voters for their rules instead of repeating them, and imports
// cluster/model and messages besides. Read shortage.go, then log.go.
//
// The codes of its warnings are in cluster/warning.
package shortage
