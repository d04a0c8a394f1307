// Package quotas is the master's actor with which operators manage the limits of tenants. It lists the limits with
// their usage and reservations, sets and removes them, checks the counted usage against the files, and forecasts when a
// tenant will be full.
//
// It takes no part in writes. The coordinator reserves quota for each write, and the catalog rejects a commit above the
// limit.
//
// # States
//
// Each request is a chain of callbacks that wait for the catalog or the coordinator, and is forgotten if a reply is
// lost. Apart from those, the actor samples the usage of the tenants with a limit every five seconds, for the forecast.
// It also runs the survey, in which the catalog adds up all files in small steps. Requests that arrive during a survey
// share its result. A survey starts over if the catalog was reloaded, or if a request finds it stalled.
//
// # Messages
//
//   - Operators send ListQuotas, ChangeQuota and VerifyQuotas, and get the reply of the same name.
//   - The catalog gets Lookup, with ListTenants or SurveyUsage, and sends LookupReply.
//   - The coordinator gets DescribeReserved, and replies with the bytes that are reserved for writes in flight. It also
//     gets Commit, with SetQuota, RemoveQuota or SetFileLimit, and sends CommitReply.
//
// # Invariants
//
//   - Limits and usage are only in the catalog. Each answer reads them anew.
//   - A change is confirmed only after it was applied, and the reply shows the tenant's state after it.
//   - A survey only reports differences. It changes no counter.
//
// # Restart
//
// The actor stores nothing. A restart, like a new master, loses the waiting requests and the samples. There is no
// forecast until new samples have been taken.
//
// Start with quotas.go; verify.go has the survey.
package quotas
