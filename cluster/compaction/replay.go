package compaction

import (
	"slices"
	"time"

	"tiercel/messages"
)

const (
	// replayBeginsWithin is how long a node may run before it notices that its log was replaced, or pins volumes.
	replayBeginsWithin = time.Minute
	// awaitReplays is how long a master waits for absent nodes.
	awaitReplays = 24 * time.Hour
)

// Replays pins volumes on behalf of the nodes that a new master has not seen yet. Such a node may have log entries that
// the cluster has lost, and needs content from other nodes to replay them. The zero value is ready.
type Replays struct {
	began   time.Time
	awaited []awaitedNode
}

type awaitedNode struct {
	node     string
	absentAt time.Time
}

// Observe updates the awaited nodes: at first all, and then those that have not run for a while without a replay.
func (r *Replays) Observe(now time.Time, s *Space, ids []string, workers []*messages.WorkerRow) {
	if r.began.IsZero() {
		r.began = now
		for _, node := range ids {
			r.awaited = append(r.awaited, awaitedNode{node, now})
		}
	}
	replays := func(pin *messages.ReaderPin) bool { return pin.Kind == messages.PinKind_PIN_REPLAY }
	for i, a := range r.awaited {
		// The id of a node is also that of its data directory. A restart would end the node's own pin.
		if !s.Disks[a.node].GetReached() || slices.ContainsFunc(s.Readers[a.node], replays) {
			r.awaited[i].absentAt = now
		}
	}
	r.awaited = slices.DeleteFunc(r.awaited, func(a awaitedNode) bool {
		i := slices.Index(ids, a.node)
		return i < 0 || workers[i].State == messages.WorkerState_LEFT || now.Sub(a.absentAt) >= replayBeginsWithin ||
			now.Sub(r.began) >= awaitReplays
	})
}

// Pin adds a pin of the node that was absent last to s.Readers, and returns its volumes: the emptied volumes of
// earlier masters that a replay may need, except on crowded disks, where a pin would stop the moves that restore
// redundancy.
func (r *Replays) Pin(s *Space, masters []*messages.TermStart) []uint64 {
	if len(r.awaited) == 0 || len(masters) == 0 {
		return nil
	}
	pin := &messages.ReaderPin{Kind: messages.PinKind_PIN_REPLAY}
	for _, row := range s.Rows {
		// The last of masters is the present one, and its Index is where its term began in the log. onShortDisk only
		// tests whether any disk meets the condition.
		if Emptied(row) && mayServeReplay(row) && row.CreatedAt < masters[len(masters)-1].Index &&
			!onShortDisk(row, s.crowded) {
			pin.Volumes = append(pin.Volumes, row.Id)
		}
	}
	node := slices.MaxFunc(r.awaited, func(a, b awaitedNode) int { return a.absentAt.Compare(b.absentAt) }).node
	s.Readers[node] = append(slices.Clip(s.Readers[node]), pin)
	return pin.Volumes
}

// mayServeReplay reports whether a volume may have content of lost entries that the replaying node lacks. No node has a
// whole coded record. The replicated records of such entries lie beyond the last commit that this catalog knows.
func mayServeReplay(row *messages.VolumeRow) bool {
	return row.Scheme().Coded() || row.SealedEnd > max(row.CommittedEnd, volumeHeaderBytes)
}
