package edge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
	"tiercel/store/erasure"
)

// resumeTimeout is how long a download that has begun retries after a timeout. Its client can no longer get an error
// response, so a failure would cut it.
const resumeTimeout = 30 * time.Second

// extentRead is a read of the stored bytes [from, to) of an extent.
type extentRead struct {
	extent        *messages.Extent
	from, to      uint64
	remote        *fetch.Reader // nil: it belongs to no sequential read
	retry, direct bool          // see fetch.Source
	begun         bool          // its reader has delivered bytes
	lent          *[][]byte     // if not nil, it may get the bytes in place of dst, as from fetch.Reader.Lend
}

// ReadExtent appends the verified content bytes [from, to) of an extent to dst. It reads this node's copy, or else the
// cache or the copy of another member, and skips copies that are damaged or behind. If no remembered member has the
// content, it reads the volume's row again, and retries once.
//
// Errors: not_found if the volume was dropped, so that the caller looks up the file again; corrupt if every copy is
// damaged, or the content is lost; unavailable, with the names of the members that may have it, if they cannot be
// reached. A missing or wrong key is unavailable, or invalid_argument if it is a customer's.
func (c *Client) ReadExtent(ctx context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	if e.Encoding != nil {
		return c.readDecoded(ctx, e, from, to, dst)
	}
	return c.readExtent(ctx, extentRead{extent: e, from: from, to: to}, dst)
}

// ProbeExtent returns nil if a member can read the start of an extent from its disk. It fails like ReadExtent.
func (c *Client) ProbeExtent(ctx context.Context, e *messages.Extent) error {
	// A coded record is striped over k data fragments, one block each, so this range ends at the first byte of the last
	// of them. For a replicated record it is one byte.
	to := uint64(1 + (c.holders.of(e.Volume).Scheme().Data()-1)*erasure.BlockBytes) // so that it needs k fragments
	_, err := c.readExtent(ctx, extentRead{extent: e, to: min(to, e.BodyBytes), direct: true}, nil)
	return err
}

// ReadStats returns the counts of the reads from other nodes.
func (c *Client) ReadStats() fetch.Stats { return c.fetcher.Stats() }

// readExtent is ReadExtent for stored bytes, without decoding.
func (c *Client) readExtent(ctx context.Context, read extentRead, dst []byte) ([]byte, error) {
	e := read.extent
	row := c.holders.of(e.Volume)
	var silent []string
	var failedAt time.Time
	for ; ; read.retry = true {
		out, err := c.readCopies(ctx, row, read, dst)
		// No other member can help with a bad range, with lost content, or after the request has ended.
		if err == nil || model.CodeOf(err) == model.CodeInvalidArgument || isLost(row, e) || ctx.Err() != nil {
			return out, err
		}
		if !read.retry {
			failedAt = c.cfg.Env.Now()
		}
		tried := memberDisks(row)
		timedOut := errors.Is(err, context.DeadlineExceeded)
		if !read.retry || timedOut { // after a long wait, the row is old again
			r, askErr := c.describeVolume(ctx, e.Volume)
			switch {
			// The old row stays. A volume that is missing in an unchecked reply need not have been dropped.
			case askErr != nil || (len(r.Volumes) == 0 && r.Unchecked): // this node's catalog may be behind
			case len(r.Volumes) == 0:
				c.holders.forget(e.Volume)
				return dst, model.Errorf(model.CodeNotFound, "read",
					"volume %d was given up; what it held is elsewhere", e.Volume)
			default:
				c.holders.learn(r)
				row = r.Volumes[0]
				silent = r.Silent
			}
		}
		// There is one retry, and more only for a download that has begun and keeps timing out. No retry is made if the
		// new row has the same members and more time would not help them. A row that now says lost counts as changed,
		// so that the retry returns that error.
		unchanged := slices.Equal(tried, memberDisks(row)) && !isLost(row, e)
		resumes := read.begun && timedOut && c.cfg.Env.Now().Sub(failedAt) < resumeTimeout
		if (read.retry && !resumes) || (unchanged && !c.worthRetry(err, row, silent)) {
			return dst, stranded(err, row, slices.Concat(silent, c.missingDisks(row)))
		}
	}
}

// worthRetry reports whether the same members may deliver if they get more time. It requires enough remote members for
// a read. Offline members do not count. Neither does the only copy if it is in silent, the workers whose reports to the
// master are overdue.
func (c *Client) worthRetry(err error, row *messages.VolumeRow, silent []string) bool {
	return model.CodeOf(err) != model.CodeCorrupt && row.Tolerates(func(m *messages.VolumeMember) bool {
		return !c.isLocal(row, m) && !c.holders.isAway(m.Disk) &&
			(len(row.Members) > 1 || !isAmong(silent, m.Disk))
	}) >= 0
}

// readCopies reads from this node's copies, then from the other members.
func (c *Client) readCopies(ctx context.Context, row *messages.VolumeRow, read extentRead, dst []byte) ([]byte, error) {
	e := read.extent
	copies := len(row.GetMembers())
	if isLost(row, e) {
		return dst, model.Errorf(model.CodeCorrupt, "read",
			"a piece of the file was lost with the only disk that held it; delete the file or store it again")
	}
	if copies == 0 { // no member is known; the caller looks them up unless the data directory has the volume
		return c.readHere(c.cfg.Node, read, dst, false)
	}
	failed := fetch.Failures{}
	for _, m := range row.Members {
		if !c.isLocal(row, m) {
			continue
		}
		out, err := c.readHere(m.Disk, read, dst, copies > 1)
		code := model.CodeOf(err)
		// With a single copy there is no other member to try. Only damage continues, to get the message of unreadable.
		if err == nil || code == model.CodeInvalidArgument || (copies == 1 && code != model.CodeCorrupt) {
			return out, err
		}
		failed[m.Disk] = err
	}
	if src := c.source(row, e); len(src.Holders) > 0 {
		src.Retry = read.retry
		src.Direct = src.Direct || read.direct
		if read.remote == nil {
			read.remote = c.fetcher.Reader()
		}
		out, err := read.fetch(ctx, src, dst)
		others, ok := errors.AsType[fetch.Failures](err)
		if !ok {
			return out, err
		}
		maps.Copy(failed, others)
	}
	return dst, unreadable(e, memberDisks(row), failed)
}

func (r extentRead) fetch(ctx context.Context, src *fetch.Source, dst []byte) (out []byte, err error) {
	if r.lent == nil {
		return r.remote.Read(ctx, src, r.from, r.to, dst)
	}
	out, *r.lent, err = r.remote.Lend(ctx, src, r.from, r.to, dst)
	return out, err
}

// owningAsker is an Asker that hands over the memory of replies, as live.Edge does.
type owningAsker interface {
	AskOwned(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, runtime.Payload, error)
}

// askDisk reads from a disk of any node. It implements fetch.Send.
func (c *Client) askDisk(ctx context.Context, disk string, msg *messages.ReadExtent) (_ fetch.Reply, err error) {
	var answer proto.Message
	var memory runtime.Payload
	to := c.cfg.Disk(disk)
	if asker, ok := c.cfg.Asker.(owningAsker); ok {
		answer, memory, err = asker.AskOwned(ctx, to, msg)
	} else {
		answer, err = c.cfg.Asker.Ask(ctx, to, msg)
	}
	switch r, ok := answer.(*messages.ReadExtentReply); {
	case err != nil:
	case !ok:
		err = model.Errorf(model.CodeInternal, "read", "%s answered with a %T", disk, answer)
	case r.Error != nil:
		err = r.Error.Err("read")
	case uint64(len(r.Body)) != msg.To-msg.From:
		err = model.Errorf(model.CodeCorrupt, "read", "%s sent %d bytes of %d", disk, len(r.Body), msg.To-msg.From)
	default:
		return fetch.Reply{ReadExtentReply: r, Memory: memory}, nil
	}
	return fetch.Reply{}, err
}

// ReadAside reads from any copy of a volume that a disk still has, including copies in quarantine. It changes m.
func (c *Client) ReadAside(
	ctx context.Context, disk string, m *messages.ReadExtent,
) (*messages.ReadExtentReply, error) {
	m.Header = &messages.Header{BudgetMs: fetch.RetryTimeout.Milliseconds()}
	m.Aside = true
	r, err := c.askDisk(ctx, disk, m)
	return r.ReadExtentReply, err
}

// unreadable returns the error for an extent that no member could give. It is corrupt only if every copy was found to
// be damaged: a member that could not be asked may have a good one.
func unreadable(e *messages.Extent, members []string, failed fetch.Failures) error {
	var damaged, behind, away []string
	var all []error
	for _, disk := range members {
		err := failed[disk]
		all = append(all, fmt.Errorf("%s: %w", disk, err))
		switch {
		case model.CodeOf(err) == model.CodeCorrupt:
			damaged = append(damaged, disk)
		case model.ReasonOf(err) == model.ReasonBehind:
			behind = append(behind, disk)
		default:
			away = append(away, disk)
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
				"it can be read again when that disk is back",
			strings.Join(away, " or "), e.Volume).With("workers", workersOf(away))
	default:
		said = model.Errorf(model.CodeUnavailable, "read",
			"no copy of a piece of the file is whole at the moment (volume %d): %s behind", e.Volume,
			strings.Join(behind, ", "))
	}
	said.Err = errors.Join(all...)
	return said
}
