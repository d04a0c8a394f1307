// Package admin has the handlers that show and manage the cluster: status, workers, jobs, settings, tiers, quotas,
// licence, backups and the probes of this node. Without a master, some answer from the local catalog (nomaster.go).
package admin
