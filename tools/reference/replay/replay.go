package replay

import (
	"fmt"
	"math"
	"math/bits"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/messages"
	"tiercel/store/kv"
)

// Entry is one entry of a log.
type Entry struct {
	Index   uint64
	Command []byte // an encoded messages.Command; empty for an entry of Raft itself
}

// Request asks for the replay of one log.
type Request struct {
	Entries  []Entry
	Restart  bool // load the catalog again from its rows now and then, as a voter does that restarts
	WantRows bool
}

// Outcome is what one entry did. Voters that disagree in any field diverge, at this entry or a later one.
type Outcome struct {
	Halted string // the error or panic that stopped the catalog; the other fields are then empty

	Result  string // the encoded CommandResult without its message, which is not part of the state
	Hash    string // of all rows after the entry; empty within a batch
	Version uint32 // of the cluster after the entry

	// The work decides where a command of several steps ends a step.
	WorkRows, WorkBytes int
}

// Response has an outcome for each entry, up to the first one that halts the catalog.
type Response struct {
	Outcomes []Outcome
	Rows     map[string]string // after the last entry, if the request wanted them
}

// anyVersion lets the previous release apply the entry that finalizes an upgrade, so that its decision can be compared.
const anyVersion = math.MaxUint32

// The first singleEntries of a log are applied one by one, and the others in batches. The few longer logs fill a table
// to its limit, and a hash after each entry would encode the same large rows again and again.
const (
	singleEntries = 4096
	batchEntries  = 256
)

// Run replays a log.
func Run(request Request) (response Response) {
	rows := kv.NewIndex()
	defer rows.Close()
	c := catalog.NewAs(rows, anyVersion)
	hashes := map[uint64]string{}
	for done := 0; done < len(request.Entries); done = len(response.Outcomes) {
		// Restart whenever the number of applied entries is a power of two.
		if request.Restart && bits.OnesCount(uint(done)) == 1 { // the cost stays linear in the length of the log
			// The new catalog derives its caches from the rows. A cache that differs from them then changes the
			// outcomes.
			c = catalog.NewAs(rows, anyVersion)
		}
		batch := request.Entries[done : done+1]
		if done >= singleEntries {
			batch = request.Entries[done:min(done+batchEntries, len(request.Entries))]
		}
		c.Begin()
		for i, e := range batch {
			outcome := apply(c, e, hashes)
			if outcome.Halted == "" && i == len(batch)-1 {
				outcome.Hash = string(c.StateHash())
			}
			response.Outcomes = append(response.Outcomes, outcome)
			hashes[e.Index] = outcome.Hash
			if outcome.Halted != "" {
				c.End()
				return response
			}
		}
		c.End()
	}
	if request.WantRows {
		response.Rows = map[string]string{}
		rows.Ascend("", func(key, value string) bool {
			response.Rows[key] = value
			return true
		})
	}
	return response
}

const hashBytes = 16

// apply applies one entry. hashes has the state hashes after the earlier ones.
func apply(c *catalog.Catalog, e Entry, hashes map[uint64]string) (outcome Outcome) {
	defer func() {
		if cause := recover(); cause != nil {
			outcome = Outcome{Halted: fmt.Sprint("panic: ", cause)}
		}
	}()
	cmd := &messages.Command{}
	result := &messages.CommandResult{}
	err := proto.Unmarshal(e.Command, cmd)
	// CheckStateHash is a command that carries the hash of the rows at an earlier index. It gets this replay's hash. A
	// hash of another length is left unchanged, so that the catalog still rejects it as malformed.
	if check := cmd.GetCheckStateHash(); len(check.GetHash()) == hashBytes {
		// The recorded hash is that of another cluster version. If ours is not known, the empty one is refused.
		check.Hash = []byte(hashes[check.AtIndex])
	}
	switch {
	case err != nil:
	case len(e.Command) == 0:
		err = c.Advance(e.Index)
	default:
		result, err = c.Apply(e.Index, cmd)
	}
	if err != nil {
		return Outcome{Halted: err.Error()}
	}
	work := c.Work()
	result = proto.CloneOf(result) // a session may keep the original
	result.Message = ""
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(result)
	if err != nil {
		return Outcome{Halted: err.Error()}
	}
	return Outcome{
		Result: string(encoded), Version: c.Cluster().GetClusterVersion(), WorkRows: work.Rows, WorkBytes: work.Bytes,
	}
}
