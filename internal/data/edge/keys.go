package edge

import (
	"cmp"
	"context"
	"sync"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
	"tiercel/store/codec"
)

// ListKeys asks a node which keys it holds. An empty name is this node.
func (c *Client) ListKeys(ctx context.Context, node string) (*messages.ListKeysReply, error) {
	m := &messages.ListKeys{Header: &messages.Header{}}
	if node == "" {
		return ask[*messages.ListKeysReply](ctx, c, m)
	}
	reply, err := c.cfg.Asker.Ask(ctx, c.cfg.PeerGateway(model.NodeID(node)), m)
	list, _ := reply.(*messages.ListKeysReply)
	return list, err
}

// ChangeKey activates or retires a version of a key.
func (c *Client) ChangeKey(ctx context.Context, change *messages.ChangeKey) error {
	_, err := c.mutate(ctx, "change key",
		&messages.EditKeys{Header: &messages.Header{}, Kind: &messages.EditKeys_Key{Key: change}})
	return err
}

// ChangeAccess changes the access table. It is applied at most once, also across a failover.
func (c *Client) ChangeAccess(ctx context.Context, change *messages.ChangeAccess) error {
	_, err := c.mutate(ctx, "change access",
		&messages.EditKeys{Header: &messages.Header{}, Kind: &messages.EditKeys_Access{Access: change}})
	return err
}

// ReadAccess returns the next changes of the access table after a version. It waits for a master.
func (c *Client) ReadAccess(ctx context.Context, after uint64) (*messages.AccessPage, error) {
	return messages.Ask(ctx, c, "", &messages.AccessQuery{AfterVersion: after})
}

const (
	rewritesInFlight = 64
	maxRewriteTries  = 4 // of a page whose records keep moving
)

// Rewritten is the result of one step of a rewrite.
type Rewritten struct {
	Records, ContentBytes int64 // that were replaced
	ReadBytes             int64
	Unreadable            []UnreadableFile
	Next                  string // cursor of the next step; empty: this was the last
}

// UnreadableFile is a file that a rewrite has skipped.
type UnreadableFile struct {
	Tenant, Path string
	Err          error
}

// Rewrite gives one page of all records the active version of their key, and the encryption and compression of their
// rule. No file changes its version. The first step has an empty cursor, and any step may be repeated.
func (c *Client) Rewrite(ctx context.Context, cursor string) (out Rewritten, err error) {
	for range maxRewriteTries {
		r := &rewriting{client: c, out: &out}
		if err = r.page(ctx, cursor); model.CodeOf(err) != model.CodeConflict {
			return out, err
		}
	}
	return out, model.Errorf(model.CodeUnavailable, "rewrite", "other work keeps moving these records; try again")
}

// rewriting is one try of a page.
type rewriting struct {
	client  *Client
	running []chan struct{} // oldest first; each is closed when its work ends

	mu     sync.Mutex
	out    *Rewritten
	unread map[uint64]error // by RecordID
	err    error            // of a write
}

func (r *rewriting) page(ctx context.Context, cursor string) error {
	page, err := messages.Ask(ctx, r.client, "", &messages.RecordsQuery{After: cursor})
	if err != nil {
		return err
	}
	r.out.Next, r.out.Unreadable, r.unread = page.Next, nil, map[uint64]error{}
	if len(page.Records) == 0 {
		return nil
	}
	if err := r.records(ctx, page.Records); err != nil {
		return err
	}
	for _, f := range page.Records {
		var unread error
		for _, e := range f.Extents {
			unread = cmp.Or(unread, r.unread[e.RecordID()])
		}
		switch {
		case unread != nil:
			r.out.Unreadable = append(r.out.Unreadable, UnreadableFile{f.Tenant, f.Path, unread})
			if f.More { // skip the rest, so that the file is not marked as encrypted
				r.out.Next = f.Row + "\x00"
			}
		case f.Unmarked && !f.More:
			r.start(func() error { return r.mark(ctx, f) })
		}
	}
	r.await(0)
	return r.err
}

// records rewrites each due record once. It returns conflict if the page must be listed again.
func (r *rewriting) records(ctx context.Context, files []*messages.FileRecords) error {
	status, err := r.client.Cluster(ctx)
	if err != nil {
		return err
	}
	var jobs []*rewriteJob
	byRecord := map[uint64]*rewriteJob{}
	for _, f := range files {
		for i, e := range f.Extents {
			t, due := keys.TargetOf(status.Cluster.GetKeys(), f.Rule, e)
			switch job := byRecord[e.RecordID()]; {
			case !due:
			case job != nil: // the record is shared, and must satisfy all its files
				job.Key, job.Compress = cmp.Or(job.Key, t.Key), job.Compress || t.Compress
			default:
				job = &rewriteJob{t, f, e, f.First + uint64(i)}
				jobs, byRecord[e.RecordID()] = append(jobs, job), job
			}
		}
	}
	for _, job := range jobs {
		r.start(func() error { return r.record(ctx, job) })
	}
	r.await(0)
	return r.err
}

// rewriteJob is a record with its target and one of its files.
type rewriteJob struct {
	keys.Target
	file   *messages.FileRecords
	extent *messages.Extent
	part   uint64
}

// start runs do, unless a write has failed: on full disks, each further one would wait for its whole timeout.
func (r *rewriting) start(do func() error) {
	r.await(rewritesInFlight - 1)
	var failed bool
	if r.update(func() { failed = r.failed() }); failed {
		return
	}
	done := make(chan struct{})
	r.running = append(r.running, done)
	r.client.fetcher.Env().Go(func() {
		err := do()
		r.update(func() {
			if err != nil && !r.failed() {
				r.err = err
			}
		})
		close(done)
	})
}

// failed reports an error that listing the page again cannot fix. The caller holds mu.
func (r *rewriting) failed() bool { return r.err != nil && model.CodeOf(r.err) != model.CodeConflict }

// await waits until no more than limit functions are running.
func (r *rewriting) await(limit int) {
	for ; len(r.running) > limit; r.running = r.running[1:] {
		_ = r.client.fetcher.Env().Wait(context.Background(), r.running[0]) // only a context can fail it
	}
}

func (r *rewriting) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *rewriting) record(ctx context.Context, job *rewriteJob) (err error) {
	c, f, e, o := r.client, job.file, job.extent, codec.Options{Compress: job.Compress}
	size := int64(e.ContentBytes())
	buf, err := c.buffer(ctx, model.SystemTenant, credit.Shared, classFor(size))
	if err != nil {
		return err
	}
	defer c.credit.abandon(buf) // a follower may still read it
	if job.Key != nil {
		o.Key, err = c.cfg.Keys.ByID(model.KeyID(job.Key.Id))
	}
	var content []byte
	if err == nil {
		content, err = c.ReadExtent(ctx, e, 0, e.ContentBytes(), buf.data)
	}
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		return model.Errorf(model.CodeConflict, "rewrite", "the record was moved or deleted")
	case err != nil:
		r.update(func() { r.unread[e.RecordID()] = err })
		return ctx.Err()
	}
	r.update(func() { r.out.ReadBytes += size })
	body, encoding, err := c.encode(content, o)
	if err != nil || encoding.GetKey() == e.Encoding.GetKey() && uint64(len(body)) >= e.BodyBytes {
		return err // nil: the content is incompressible
	}
	_, err = c.mutate(ctx, "rewrite", &messages.RewriteRecord{
		Header: &messages.Header{}, From: e, Part: job.part, Body: body, Encoding: encoding,
		File: &messages.FileAttributes{Tenant: f.Tenant, Path: f.Path, Tier: f.Tier, Erasure: f.Rule.GetErasure()},
	})
	if err == nil {
		r.update(func() { r.out.Records, r.out.ContentBytes = r.out.Records+1, r.out.ContentBytes+size })
	}
	return err
}

func (r *rewriting) mark(ctx context.Context, f *messages.FileRecords) error {
	mark := &messages.MarkEncrypted{Row: f.Row, Version: f.Version, Encryption: keys.EncryptionWith(f.Rule.KeyName)}
	_, err := r.client.mutate(ctx, "rewrite",
		&messages.EditKeys{Header: &messages.Header{}, Kind: &messages.EditKeys_Mark{Mark: mark}})
	return err
}
