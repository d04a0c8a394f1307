// Package volumes keeps each tier supplied with open volumes: it creates, opens, reopens and seals them, on workers
// that can take writes. It is a part of the coordinator, which grants them to writes.
//
// It works in rounds. A round reads the catalog, asks the workers for reports and the placement actor for scores, and
// carries out the actions that cluster/volumes derives from them. The next round makes up for any lost message.
//
// Invariants: every order to a worker carries the epoch; a volume is sealed at the end that its fenced copies report,
// and never below what was committed.
//
// Read first: keeper.go, then round.go and steps.go.
package volumes
