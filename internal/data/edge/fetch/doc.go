// Package fetch reads content from other nodes. It requests each byte once for all concurrent readers, and keeps it in
// a bounded cache. The rules of cluster/reads choose the holders.
//
// A Reader claims the pieces that cover its range. A missing piece is queued until a holder has room in its window, and
// is then requested in one or more attempts. When its last reader releases it, a piece enters the cache if it is
// complete, and is cancelled otherwise.
//
// A hedge is a second attempt, at another holder, for a piece that is late. A probe is a request that measures an idle
// holder again. A prefetched piece is chained if it waits for the one before it. A convoy is the sequential readers of
// one file.
//
// A holder is a disk with a replica or a fragment. Its window limits the requests in flight to it. The budget limits
// the extra traffic of hedges: replies earn it, and hedges and timeouts spend it. Small and large pieces have separate
// schedulers, so a small read does not queue behind downloads. The small pieces of batch reads have a further window
// for each node, so that it does not queue behind those either.
//
// The package knows nothing of paths, access or the catalog: callers look the file up first. One mutex guards all
// state, and is never held while waiting or copying. Time and goroutines come from an Env.
//
// Read first: reader.go, piece.go, scheduler.go.
package fetch
