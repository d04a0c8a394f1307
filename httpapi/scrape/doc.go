// Package scrape serves /metrics. On the master it adds the figures of the cluster and of its tenants.
package scrape
