// Package manage holds the commands that change the cluster: jobs, configuration, tiers, quotas, links and
// licences.
package manage
