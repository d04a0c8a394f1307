package core

import (
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Due reports whether a time of a plan has come.
func (c *State) Due(at uint64) bool { return at != 0 && at <= c.Clock.RunningMs }

// The expiry clock counts the time for which the cluster has had a master, on the masters' monotonic clocks. Every
// command carries it. A wrong date therefore expires nothing, and a failover loses only the time since the last entry.
const (
	MinStepMs = 1_000
	// MaxStepMs bounds the time between two log entries while something will expire, and IdleStepMs at other times.
	MaxStepMs  = 30_000
	IdleStepMs = 600_000
	// ReportEveryMs is the least time between two events about what the rules have removed.
	ReportEveryMs = 60_000
)

// Expiry returns a copy of the expiry row.
func (c *State) Expiry() *messages.ExpiryRow { return proto.CloneOf(c.Clock) }

// Tick advances the expiry clock to the time of a command. A hash check needs the state of the entry before it.
func (c *State) Tick(cmd *messages.Command) {
	if cmd.RunningMs > c.Clock.RunningMs && cmd.GetCheckStateHash() == nil && c.ClusterRow != nil {
		c.Clock.RunningMs = min(cmd.RunningMs, 1<<60)
		c.ClockChanged = true
	}
}

// Older reports whether a row has aged beyond a limit. The limit 0 means never.
func (c *State) Older(row *messages.FileRow, limitSeconds uint64) bool {
	return limitSeconds != 0 && c.Clock.RunningMs >= row.AgesFromMs+min(limitSeconds, model.MaxKeepSeconds)*1000
}

func (c *State) Now(e Entry) lock.Now {
	return lock.Now{UnixMs: e.Cmd.ProposedUnixMs, RunningMs: c.Clock.RunningMs}
}
