// Package manage holds the commands that change the cluster: jobs, configuration, tiers, quotas, links and
// licences.
//
// Commands pass the error of their request to Show, ShowRaw or Result of cli.Call, which return it before they print
// anything. KeepRaw is the context of a request whose response ShowRaw prints unchanged for --output json.
//
// A drain moves all copies off a disk, a worker or a host. A link keeps directories equal in two clusters: the source
// takes the writes, and the target receives them. A held file is one that a link cannot send for now.
package manage
