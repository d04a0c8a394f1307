// Package coordinator admits writes to the cluster. A write begins here with a grant, which names a volume with room
// for it, and commits here: every command goes through the coordinator to the log, and its outcome back to the sender.
// It reserves quota for the writes of tenants with a limit, and announces to every node who is master and whether it
// can serve.
//
// It owns nothing durable: a new master starts from the catalog and one round of reports from the workers. It refuses
// a write that no volume can take, and says why.
//
// Invariants: a grant names a volume and generation that the catalog has open; the sender of a command gets its outcome
// once, and only after the command was applied; bytes are never counted both as reserved and as used against a tenant's
// limit.
//
// Read first: coordinator.go, then begin.go (a write reserves its quota), grants.go (it gets a volume) and commands.go
// (it commits). The package volumes below this one creates, opens and seals the volumes.
package coordinator
