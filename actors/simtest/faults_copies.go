package simtest

import (
	"fmt"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/messages"
	"tiercel/store/volume"
)

// maxAdded bounds how far a run enlarges its cluster.
const maxAdded = 2

// enlarge adds an empty machine.
func (s *story) enlarge() {
	if s.added < maxAdded {
		s.added++
		s.addHost()
	}
}

// sendRequest sends an operator's request to some node and waits for no answer.
func (s *story) sendRequest(msg proto.Message) { s.sendTo(nil, gatewayPath, msg) }

// sendTo is sendRequest for an actor of h, or of any host if h is nil.
func (s *story) sendTo(h *host, path string, msg proto.Message) {
	if s.operator == nil {
		s.operator = s.spawn("operator", "operator", func() runtime.Actor { return &operator{} }).Runtime()
	}
	if h == nil {
		h = s.anyHost()
	}
	host := s.operator.(runtime.Host)
	host.System().Root.Send(s.operator.Local("operator"), outgoing{to: s.operator.Peer(h.name, path), msg: msg})
}

// outgoing tells the operator actor to send a request.
type outgoing struct {
	to  *actor.PID
	msg proto.Message
}

// operator is the actor that sends an operator's requests. It ignores the replies.
type operator struct{}

// Receive sends each outgoing request.
func (o *operator) Receive(ctx *runtime.Context, msg any) {
	if m, ok := msg.(outgoing); ok {
		ctx.Request(m.to, m.msg)
	}
}

// header returns a header with a random request number, which is never 0.
func (s *story) header() *messages.Header {
	return &messages.Header{Request: s.world.Rand().Uint64() | 1}
}

// drain empties a machine for a while.
func (s *story) drain() {
	node := string(s.anyHost().name)
	s.sendRequest(&messages.DrainWorker{Header: s.header(), Node: node})
	s.drained = append(s.drained, node)
	s.world.At(s.duration(time.Second, 8*time.Second), func() {
		if !s.faultsEnded {
			s.sendRequest(&messages.DrainWorker{Header: s.header(), Node: node, Cancel: true})
		}
	})
}

func (s *story) rebalance() { s.sendRequest(&messages.StartRebalance{Header: s.header()}) }

// flip corrupts one byte of a copy. It picks a volume that other verified, running members can restore, so that repair
// must succeed.
func (s *story) flip() {
	c := s.catalogAt(0)
	if c == nil {
		return
	}
	var choices []func()
	for _, row := range c.Volumes() {
		end := row.SealedEnd
		if row.State == messages.VolumeState_OPEN {
			end = row.CommittedEnd
		}
		// Skip empty volumes, and open ones whose followers may lag: no other copy may have the flipped byte.
		if end <= volume.DataStart || (row.State == messages.VolumeState_OPEN && !syncsAllMembers(row)) {
			continue
		}
		// spare is how many of the verified, running members the volume can lose.
		spare := row.Tolerates(func(m *messages.VolumeMember) bool {
			return m.Verified && s.diskOf(m.Disk).serves()
		})
		for _, m := range row.Members {
			d := s.diskOf(m.Disk)
			if spare < 1 || !m.Verified || !d.serves() || s.corruptedOn[row.Id] != "" {
				continue
			}
			name := fmt.Sprintf("volumes/t%d/%d.vol", row.Tier, row.Id)
			at := volume.DataStart +
				int64(s.world.Rand().IntN(int(end-volume.DataStart)))
			choices = append(choices, func() {
				if err := d.FS().Damage(name, at); err == nil {
					s.corruptedOn[row.Id] = m.Disk // corrupt at most one copy of each volume
					// This has taken the volume's last spare fragment, so replace must not destroy a host.
					s.fragile = s.fragile || (row.Scheme().Coded() && spare == 1)
					s.count("byte flipped")
					if row.State == messages.VolumeState_OPEN {
						s.count("byte of an open volume flipped")
					}
				}
			})
		}
	}
	if len(choices) > 0 {
		choices[s.world.Rand().IntN(len(choices))]()
	}
}

// undrain cancels the remaining drains, so that the cluster can become idle.
func (s *story) undrain() {
	for _, node := range s.drained {
		s.sendRequest(&messages.DrainWorker{Header: s.header(), Node: node, Cancel: true})
	}
}

// scrubAll cancels the drains, and runs a scrub if any copy was corrupted. Only a read finds a flipped byte, so without
// a scrub the copies might never become equal. It repeats the request, whose reply it does not see, until a scrub that
// began after the faults is done.
func (s *story) scrubAll() {
	s.undrain()
	if len(s.corruptedOn) == 0 {
		return
	}
	var faultsEndedAt uint64
	if c := s.masterCatalog(); c != nil {
		faultsEndedAt = c.Applied()
	}
	asked := time.Duration(0)
	if !s.world.RunUntil(func() bool {
		if now := s.world.Elapsed(); now-asked > 5*time.Second {
			asked = now
			s.sendRequest(&messages.StartScrub{Header: s.header()})
		}
		c := s.masterCatalog()
		return c != nil && slices.ContainsFunc(c.Jobs(), func(j *messages.JobRow) bool {
			// A job's id is its log index. A scrub that began earlier may have read a copy before it was corrupted.
			return j.Kind == messages.JobKind_SCRUB && j.Id > faultsEndedAt && j.State == messages.JobState_DONE
		})
	}, 5*time.Minute) {
		s.violate("a scrub does not end: %s", s.state())
	}
	s.scrubbed = true
}
