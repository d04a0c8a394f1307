package edge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxKnownVolumes limits how many volumes holders remembers.
const maxKnownVolumes = 16384

// holders remembers the members of the volumes that were in recent replies.
type holders struct {
	mu   sync.Mutex
	rows map[uint64]held
	away map[string]bool // nodes that were unreachable or gone in the newest reply about them
	// silent has the nodes that did not answer a read, with the number of reads that still ask them last.
	silent map[string]int
}

// held is what a reader needs to know of a volume.
type held struct {
	from      *messages.VolumeRow
	replicas  []string
	checkLost []*messages.LostRange // content of which the catalog says that no copy exists
}

// learn stores volume rows and records which of their members are offline.
func (h *holders) learn(rows []*messages.VolumeRow, away []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.away == nil {
		h.away = make(map[string]bool)
	}
	if h.rows == nil || len(h.rows)+len(rows) > maxKnownVolumes {
		h.rows = make(map[uint64]held, len(rows)) // the next replies fill it again
	}
	for _, r := range rows {
		for _, m := range r.Members {
			if slices.Contains(away, m.Node) {
				h.away[m.Node] = true
			} else {
				delete(h.away, m.Node)
			}
		}
		if h.rows[r.Id].from == r {
			continue // rows never change
		}
		nodes := make([]string, 0, len(r.Members))
		for _, m := range r.Members { // verified copies first: they are known to be whole
			if m.Verified {
				nodes = append(nodes, m.Node)
			}
		}
		for _, m := range r.Members {
			if !m.Verified {
				nodes = append(nodes, m.Node)
			}
		}
		h.rows[r.Id] = held{from: r, replicas: nodes, checkLost: r.Lost}
	}
}

func (h *holders) forget(volume uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.rows, volume)
}

func (h *holders) isAway(node string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.away[node]
}

// silentReads is how many reads ask a member last after it did not answer. Minutes pass until it counts as away.
const silentReads = 256

func (h *holders) wasSilent(node string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.silent == nil {
		h.silent = make(map[string]int)
	}
	h.silent[node] = silentReads
}

// stripeBytes is how much of an extent is read from one member before the next member is used.
const stripeBytes = 1 << 20

// order returns the order in which a read that begins at byte from of an extent asks the nodes.
func (h *holders) order(nodes []string, from uint64) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var first, last []string
	for i := range nodes {
		node := nodes[(i+int(from/stripeBytes))%len(nodes)]
		if h.silent[node] > 0 {
			h.silent[node]--
			last = append(last, node)
		} else {
			first = append(first, node)
		}
	}
	return append(first, last...)
}

// Remote reports whether an extent has to be read from other nodes.
func (c *Client) Remote(e *messages.Extent) bool {
	members := c.holders.of(e.Volume).replicas
	return len(members) > 0 && !slices.Contains(members, c.cfg.Node)
}

func (h *holders) of(volume uint64) held {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.rows[volume]
}

// How long a reader waits for one member. In the first round it soon tries the next member. Offline members are tried
// last, with a short timeout, because they may have just come back. The last round is patient, unless the only copy is
// on a worker that is down.
const (
	firstTimeout = time.Second
	awayTimeout  = 200 * time.Millisecond
	lastTimeout  = 5 * time.Second
)

// ReadExtent appends the verified content bytes [from, to) of an extent to dst. It reads this node's copy, or else that
// of any other member, and skips copies that are damaged or behind. If no remembered member has the content, it reads
// the volume's row again: other workers may have it by now.
//
// Errors: not_found if the volume was dropped, so that the caller looks up the file again; corrupt if every copy is
// damaged, or the content is lost; unavailable, with the names of the members that may have it, if they cannot be
// reached.
func (c *Client) ReadExtent(ctx context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	known := c.holders.of(e.Volume)
	out, err := c.readReplicas(ctx, known, e, from, to, dst)
	if err == nil || model.CodeOf(err) == model.CodeInvalidArgument || known.hasLost(e) || ctx.Err() != nil {
		return out, err
	}
	r, askErr := c.describeVolume(ctx, e.Volume)
	switch {
	case askErr != nil || len(r.Volumes) == 0 && r.Unchecked: // this node's catalog may be behind
		return dst, err
	case len(r.Volumes) == 0:
		c.holders.forget(e.Volume)
		return dst, model.Errorf(model.CodeNotFound, "read",
			"volume %d was given up; what it held is elsewhere", e.Volume)
	}
	c.holders.learn(r.Volumes, r.Away)
	if now := c.holders.of(e.Volume); !slices.Equal(now.replicas, known.replicas) || now.hasLost(e) {
		return c.readReplicas(ctx, now, e, from, to, dst)
	}
	return dst, stranded(err, r.Volumes[0], r.Silent)
}

// hasLost reports whether the catalog says that an extent is lost.
func (h held) hasLost(e *messages.Extent) bool {
	return catalog.ExtentState(&messages.VolumeRow{Id: e.Volume, Lost: h.checkLost}, e) == catalog.ExtentLost
}

// readReplicas reads from this node's copy if it has one, then from the other members.
func (c *Client) readReplicas(
	ctx context.Context, known held, e *messages.Extent, from, to uint64, dst []byte,
) ([]byte, error) {
	if known.hasLost(e) {
		return dst, model.Errorf(model.CodeCorrupt, "read",
			"a piece of the file was lost with the only disk that held it; delete the file or store it again")
	}
	members := known.replicas
	failed := make(failures, len(members))
	if len(members) == 0 || slices.Contains(members, c.cfg.Node) {
		out, err := c.readHere(e, from, to, dst, len(members) > 1)
		code := model.CodeOf(err)
		if err == nil || code == model.CodeInvalidArgument || len(members) == 0 ||
			len(members) == 1 && code != model.CodeCorrupt {
			return out, err
		}
		failed[c.cfg.Node] = err
	}
	var here, away []string
	for _, node := range members {
		switch {
		case node == c.cfg.Node:
		case c.holders.isAway(node):
			away = append(away, node)
		default:
			here = append(here, node)
		}
	}
	here = c.holders.order(here, from)
	for _, round := range []struct {
		nodes          []string
		replicaTimeout time.Duration
	}{{here, firstTimeout}, {away, awayTimeout}, {here, lastTimeout}} {
		for _, node := range round.nodes {
			timedOut := errors.Is(failed[node], context.DeadlineExceeded)
			if timedOut && len(members) == 1 && c.isSilent(ctx, e.Volume, node) {
				break
			}
			out, err := c.readFrom(ctx, node, round.replicaTimeout, &messages.ReadExtent{
				Header: &messages.Header{}, Extent: e, From: from, To: to,
			}, dst)
			if err == nil || ctx.Err() != nil {
				return out, err
			}
			if failed[node] = err; errors.Is(err, context.DeadlineExceeded) {
				c.holders.wasSilent(node)
			}
		}
	}
	return dst, unreadable(e, members, failed)
}

// readFrom reads from the worker of another node.
func (c *Client) readFrom(
	ctx context.Context, node string, timeout time.Duration, msg *messages.ReadExtent, dst []byte,
) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer, err := c.cfg.Asker.Ask(ctx, c.cfg.Worker(model.NodeID(node)), msg)
	if err != nil {
		return dst, err
	}
	r, ok := answer.(*messages.ReadExtentReply)
	switch {
	case !ok:
		return dst, model.Errorf(model.CodeInternal, "read", "%s answered with a %T", node, answer)
	case r.Error != nil:
		return dst, r.Error.Err("read")
	case uint64(len(r.Body)) != msg.To-msg.From:
		return dst, model.Errorf(model.CodeCorrupt, "read", "%s sent %d bytes of %d", node, len(r.Body),
			msg.To-msg.From)
	}
	return append(dst, r.Body...), nil
}

// ReadAside reads an extent from any copy of its volume that a node still has, including copies in quarantine.
func (c *Client) ReadAside(ctx context.Context, node string, e *messages.Extent) ([]byte, error) {
	return c.readFrom(ctx, node, lastTimeout, &messages.ReadExtent{
		Header: &messages.Header{}, Extent: e, To: e.BodyBytes, Aside: true,
	}, nil)
}

// failures has the newest error of each member of a volume.
type failures map[string]error

// unreadable returns the error for an extent that no member could give. It is corrupt only if every copy was found to
// be damaged: a member that could not be asked may have a good one.
func unreadable(e *messages.Extent, members []string, failed failures) error {
	var damaged, behind, away []string
	var all []error
	for _, node := range members {
		err := failed[node]
		all = append(all, fmt.Errorf("%s: %w", node, err))
		switch {
		case model.CodeOf(err) == model.CodeCorrupt:
			damaged = append(damaged, node)
		case model.ReasonOf(err) == model.ReasonBehind:
			behind = append(behind, node)
		default:
			away = append(away, node)
		}
	}
	var said *model.Error
	switch {
	case len(damaged) == len(members):
		said = model.Errorf(model.CodeCorrupt, "read",
			"every copy of a piece of the file is damaged (volume %d on %s); delete the file or store it again",
			e.Volume, strings.Join(damaged, ", "))
	case len(away) > 0:
		said = model.Errorf(model.CodeUnavailable, "read",
			"a piece of the file is on %s, which cannot be reached now (volume %d); "+
				"it can be read again when that worker is back",
			strings.Join(away, " or "), e.Volume).With("workers", strings.Join(away, ","))
	default:
		said = model.Errorf(model.CodeUnavailable, "read",
			"no copy of a piece of the file is whole at the moment (volume %d): %s behind", e.Volume,
			strings.Join(behind, ", "))
	}
	said.Err = errors.Join(all...)
	return said
}
