// Package admin has the HTTP handlers that show and manage the cluster: status, workers, jobs, settings, tiers, quotas,
// licence, backups and the probes of this node. Package httpapi routes each request here after it has authorized it.
//
// A handler gets a request.Call, and reaches the cluster through its Env.Gateway. The catalog, the cluster's replicated
// metadata, has the last word on every change. Without a master, some handlers answer from the node's own copy of it,
// which may be out of date, and mark the response as unchecked (nomaster.go).
//
// Status first builds its response from the catalog. The functions named learn… then add what needs another request,
// within a short timeout; if that fails, the status lacks their part. Debt (redundancy debt) is the bytes of copies
// that are wanted and do not exist yet. A pin keeps deleted content on disk for a download, a link, a backup or a
// replay.
//
// To drain a worker or a disk is to move all copies off it.
package admin
