package uploads

import (
	"cmp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// GatewaySession makes retries of one gateway safe (docs/design.md "Retries"). It keeps the results above its low
// water, so a repeated command is answered and not applied again. For a command at or below low water the answer is
// outcome_unknown.
type GatewaySession struct {
	table.Marks
	id          uint64
	node        string
	incarnation uint64
	Low         uint64 // the gateway has the results of all sequences up to this one
	Kept        []Kept // by sequence, ascending, all above low
	Uploads     int    // in progress
}

// Kept is one result in its encoded form in the session's row, with tag and length.
type Kept struct {
	Sequence uint64
	encoded  []byte
}

// resultsField is the number of SessionRow.results, the last field of the row.
const resultsField = 4

// Admit applies a command within its session: it looks up the sequence, and stores the result. A hash check is done
// outside of sessions, because it needs the state exactly as the previous entry left it.
func (c *State) Admit(e core.Entry, apply func(core.Entry) *messages.CommandResult) *messages.CommandResult {
	_, isCheck := e.Cmd.Kind.(*messages.Command_CheckStateHash)
	// A command without a session has no protection against repeats. No session exists before the cluster's row does.
	if e.Cmd.Session == 0 || c.ClusterRow == nil || isCheck {
		return apply(e)
	}
	s := c.Sessions[e.Cmd.Session]
	if s == nil {
		return refusal.New("no_session")
	}
	sequence := e.Cmd.Sequence
	if sequence <= s.Low {
		return refusal.New("below_low_water", "low_water", strconv.FormatUint(s.Low, 10))
	}
	if at, found := s.find(sequence); found {
		res := c.recorded(s, at)
		c.forget(s, e.Cmd.LowWater)
		return res
	}
	// This makes room before the limit is checked. The command's own sequence stays above low water until it has a
	// result.
	c.forget(s, min(e.Cmd.LowWater, sequence-1))
	if len(s.Kept) >= core.MaxSessionResults {
		return refusal.New("session_full", "results", strconv.Itoa(len(s.Kept)))
	}
	res := apply(e)
	if c.Halted == nil && !s.Gone { // a command may end its own session
		c.keep(s, sequence, res)
		c.forget(s, e.Cmd.LowWater)
	}
	return res
}

// find returns the position of a sequence among the kept results.
func (s *GatewaySession) find(sequence uint64) (at int, found bool) {
	if n := len(s.Kept); n == 0 || s.Kept[n-1].Sequence < sequence {
		return n, false // the usual case: the newest yet
	}
	return slices.BinarySearchFunc(s.Kept, sequence, func(k Kept, q uint64) int { return cmp.Compare(k.Sequence, q) })
}

// keep stores a result.
func (c *State) keep(s *GatewaySession, sequence uint64, res *messages.CommandResult) {
	at, _ := s.find(sequence)
	s.Kept = slices.Insert(s.Kept, at, c.encodeKept(sequence, res))
	c.Touch(s)
}

// encodeKept encodes a result without the sentence of a refusal, which is not part of the state.
func (c *State) encodeKept(sequence uint64, res *messages.CommandResult) Kept {
	message := res.Message
	res.Message = ""
	value := c.EncodeBuf(&messages.SessionResult{Sequence: sequence, Result: res})
	res.Message = message

	encoded := make([]byte, 0, protowire.SizeTag(resultsField)+protowire.SizeBytes(len(value)))
	encoded = protowire.AppendTag(encoded, resultsField, protowire.BytesType)
	return Kept{Sequence: sequence, encoded: protowire.AppendBytes(encoded, value)}
}

// recorded returns a kept result as it was first answered.
func (c *State) recorded(s *GatewaySession, at int) *messages.CommandResult {
	row := &messages.SessionRow{}
	if !c.Decode(s.Key(), string(s.Kept[at].encoded), row) || len(row.Results) != 1 {
		return nil
	}
	return refusal.Explain(row.Results[0].GetResult())
}

// forget raises low water and drops the results up to it.
func (c *State) forget(s *GatewaySession, low uint64) {
	if low <= s.Low {
		return
	}
	s.Low = low
	n := 0
	for n < len(s.Kept) && s.Kept[n].Sequence <= low {
		s.Kept[n] = Kept{}
		n++
	}
	s.Kept = s.Kept[n:]
	c.Touch(s)
}

// OpenSession opens a session, whose id is the log index. It ends the sessions and uploads of the node's earlier
// starts.
func (c *State) OpenSession(e core.Entry, open *messages.OpenSession) *messages.CommandResult {
	node := open.GetNode()
	incarnation := open.GetIncarnation()
	if !core.ValidName(node) {
		return refusal.BadField("node")
	}
	same := 0
	ids := c.sessionsOf(node)
	for _, id := range ids {
		switch s := c.Sessions[id]; {
		case s.incarnation > incarnation:
			return refusal.New("stale_incarnation", "incarnation", strconv.FormatUint(s.incarnation, 10))
		case s.incarnation == incarnation:
			same++
		}
	}
	for _, id := range ids {
		s := c.Sessions[id]
		if s.incarnation < incarnation {
			c.endSession(s)
		} else if same >= core.MaxSessionsPerIncarnation {
			// This start of the node is at its limit of sessions, so its oldest ones make room for the new one.
			c.endSession(s)
			same--
		}
	}
	s := &GatewaySession{id: e.Index, node: node, incarnation: incarnation}
	c.Sessions[s.id] = s
	c.Touch(s)
	return &messages.CommandResult{Id: s.id}
}

// sessionsOf returns the sessions of a node, oldest first.
func (c *State) sessionsOf(node string) []uint64 {
	var ids []uint64
	for id, s := range c.Sessions {
		if s.node == node {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// endSession removes a session and its uploads.
func (c *State) endSession(s *GatewaySession) {
	if s.Uploads > 0 {
		for _, u := range c.uploadsOf(s.id) {
			c.dropUpload(u)
		}
	}
	s.Gone = true
	delete(c.Sessions, s.id)
	c.Remove(s.Key())
}

// SessionOf returns the session of a row.
func (c *State) SessionOf(id uint64, row *messages.SessionRow) *GatewaySession {
	s := &GatewaySession{id: id, node: row.Node, incarnation: row.Incarnation, Low: row.LowWater}
	for _, r := range row.Results {
		s.Kept = append(s.Kept, c.encodeKept(r.GetSequence(), r.GetResult()))
	}
	return s
}

func (s *GatewaySession) Key() string { return table.IDKey(table.PrefixSession, s.id) }

// Encoded returns the row: the small fields, then the kept results. That is the encoding of a whole SessionRow, without
// encoding each result again.
func (s *GatewaySession) Encoded(c *table.State) string {
	buf := c.EncodeBuf(&messages.SessionRow{Node: s.node, Incarnation: s.incarnation, LowWater: s.Low})
	for _, k := range s.Kept {
		buf = append(buf, k.encoded...)
	}
	c.Buf = buf
	return string(buf)
}

// Session returns a session with the results that it keeps.
func (c *State) Session(id uint64) (*messages.SessionRow, bool) {
	s := c.Sessions[id]
	if s == nil {
		return nil, false
	}
	row := &messages.SessionRow{Node: s.node, Incarnation: s.incarnation, LowWater: s.Low}
	for at, k := range s.Kept {
		row.Results = append(row.Results, &messages.SessionResult{Sequence: k.Sequence, Result: c.recorded(s, at)})
	}
	return row, true
}

// HasSession reports whether there is a session with this id.
func (c *State) HasSession(id uint64) bool { return c.Sessions[id] != nil }
