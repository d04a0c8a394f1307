package edge

import (
	"context"
	"slices"
	"sync"
	"time"

	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// pinLease is how long a pin lasts after its reader has last read.
	pinLease = 10 * time.Minute
	// renewEvery is the least time between two renewals of a pin.
	renewEvery = 2 * time.Second
	// volumesPerCheck is the most rows that one DescribeVolumes returns.
	volumesPerCheck = 4096
)

// Pin keeps the extents of a file readable at their present addresses, whatever happens to the file. It writes no log
// entry. It returns not_found if some of them may be gone already: look the file up again.
func (c *Client) Pin(
	ctx context.Context, kind messages.PinKind, tenant, path string, extents []*messages.Extent,
) (model.Pin, error) {
	p := &pin{client: c, id: c.pins.Add(1), kind: kind, tenant: tenant, path: path, lease: pinLease}
	p.at = c.cfg.Env.Now()
	for _, e := range extents {
		p.volumes = append(p.volumes, e.Volume)
		p.bytes += e.BodyBytes
	}
	slices.Sort(p.volumes)
	p.volumes = slices.Clip(slices.Compact(p.volumes))
	// The gateway makes the pin before it reads the rows. A volume that is missing or emptied by then may have been
	// released before the pin could hold it.
	for volumes := range slices.Chunk(p.volumes, volumesPerCheck) {
		r, err := consult[*messages.DescribeVolumesReply](ctx, c, "pin", &messages.DescribeVolumes{
			Header: &messages.Header{}, Volumes: volumes, Pin: p.message(),
		})
		// A missing row in an unchecked reply proves nothing: without a master this node's catalog may lack a new
		// volume, and no volume is dropped.
		if err == nil && ((len(r.Volumes) < len(volumes) && !r.Unchecked) ||
			slices.ContainsFunc(r.Volumes, compaction.Emptied)) {
			err = model.Errorf(model.CodeNotFound, "pin", "the content of %s has moved or was deleted", path)
		}
		if err != nil {
			p.Release(ctx, 0)
			return nil, err
		}
	}
	return p, nil
}

// pin implements model.Pin.
type pin struct {
	client       *Client
	id           uint64
	kind         messages.PinKind
	tenant, path string
	volumes      []uint64
	bytes        uint64

	mu    sync.Mutex
	lease time.Duration // 0: released
	at    time.Time     // of the last renewal
}

func (p *pin) message() *messages.ReaderPin {
	return &messages.ReaderPin{
		Id: p.id, Kind: p.kind, Tenant: p.tenant, Path: p.path, Volumes: p.volumes,
		LeaseMs: uint64(p.lease.Milliseconds()), Bytes: p.bytes,
	}
}

// Renew implements model.Pin.
func (p *pin) Renew(ctx context.Context) {
	p.update(ctx, func(now time.Time) bool { return p.lease > 0 && now.Sub(p.at) >= renewEvery })
}

// Release implements model.Pin. It shortens the lease to idle, and never extends it; 0 ends the pin.
func (p *pin) Release(ctx context.Context, idle time.Duration) {
	p.update(ctx, func(time.Time) bool {
		shorter := idle < p.lease
		p.lease = min(p.lease, idle)
		return shorter
	})
}

// update sends the pin to the gateway if change says so. It ignores a failure: the lease ends the pin, and a reader
// whose content is gone gets an error.
func (p *pin) update(ctx context.Context, change func(now time.Time) bool) {
	now := p.client.cfg.Env.Now()
	p.mu.Lock()
	if !change(now) {
		p.mu.Unlock()
		return
	}
	p.at = now
	m := &messages.UpdatePin{Header: &messages.Header{}, Pin: p.message()}
	p.mu.Unlock()
	_, _ = ask[*messages.MutationReply](context.WithoutCancel(ctx), p.client, m)
}
