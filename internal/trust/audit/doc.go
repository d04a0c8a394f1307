// Package audit keeps the audit log of a node: one JSON object a line (api.AuditRecord), in audit/ of the data
// directory. docs/operations/audit.md describes it for operators.
//
// The log consists of series of rotated files, one for each class of records and each owner. An owner is the operator
// or a tenant. A record can only push out older ones of the same series. Changes and watched data access stay for
// protectedFor, and Admit slows down a principal that causes too many. Data access is *watched* if an audit rule of the
// operator, not just of the tenant, covers it. Each record has a *sequence*, a number that rises across all series of
// the node. Searches and the delivery use it as their cursor.
//
// A change is durable before it is answered. A failed write neither undoes it nor blocks later ones, because operators
// must be able to act on a full disk. The line then goes to the node's own log, and the status warns. Refusals and data
// access are written in the background, so a killed process loses the newest of them.
//
// Read first: log.go, retention.go (which series, and its size), allowance.go, effects.go, search.go, deliver.go.
package audit
