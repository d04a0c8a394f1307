// Package monitor holds the commands that show the state of the cluster, its workers and its jobs.
//
// Commands pass the error of their request to Show, ShowRaw or Result of cli.Call, which return it before they print
// anything. KeepRaw is the context of a request whose response ShowRaw prints unchanged for --output json.
//
// A response is Unchecked if there is no master to confirm it, so it may be stale. A volume is a large file that holds
// content, and its members are the disks with a copy or a fragment of it. A pin keeps deleted content on disk for a
// reader or a backup.
package monitor
