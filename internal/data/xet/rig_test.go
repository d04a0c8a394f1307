package xet

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime/live"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/xet/wire"
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const repo = "/models/o/n/"

// node is a live node in this process.
type node struct {
	*edge.Client
	written      atomic.Int64 // bytes of content, without copies that share records
	read         atomic.Int64
	savedEntries atomic.Int64
	overQuota    atomic.Bool
	cannotShare  atomic.Bool // as after a change of the encryption rule
	may          Budget
	faults       sync.Map // for a text, a func() error that precedes the next call whose description contains it
}

func (n *node) failOnce(text string, err error) { n.faults.Store(text, func() error { return err }) }

func (n *node) fault(call string) error {
	for text := range n.faults.Range {
		if strings.Contains(call, text.(string)) {
			if f, ok := n.faults.LoadAndDelete(text); ok {
				return f.(func() error)()
			}
		}
	}
	return nil
}

func (n *node) Copy(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error) {
	if err := n.fault("copy"); err != nil {
		return nil, err
	}
	return n.Client.Copy(ctx, tenant, from, to, overwrite)
}

func (n *node) ChangeRelease(ctx context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	if err := n.fault(m.Action.String()); err != nil {
		return nil, err
	}
	return n.Client.ChangeRelease(ctx, m)
}

var (
	errOverQuota = model.Errorf(model.CodeQuotaExceeded, "put", "the quota is full")
	errNoMaster  = model.Errorf(model.CodeNoMaster, "call", "there is no master")
	errMoved     = model.Errorf(model.CodeNotFound, "read", "the volume is gone")
)

func (n *node) Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if err := n.fault("put " + req.Path); err != nil {
		return nil, err
	}
	if n.overQuota.Load() {
		return nil, errOverQuota
	}
	if n.cannotShare.Load() {
		req.CopyOf = nil
	}
	reply, err := n.Client.Put(ctx, req)
	if req.CopyOf == nil {
		n.written.Add(int64(reply.GetRow().GetSizeBytes()))
	}
	return reply, err
}

func (n *node) OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser {
	if err := n.fault("read"); err != nil {
		return io.NopCloser(iotest.ErrReader(err))
	}
	n.read.Add(int64(to - from))
	return n.Client.OpenExtents(ctx, extents, from, to)
}

func (n *node) SetXetEntry(ctx context.Context, set *messages.SetXetEntry) error {
	n.savedEntries.Add(1)
	return n.Client.SetXetEntry(ctx, set)
}

func (n *node) Compose(ctx context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	if err := n.fault("compose"); err != nil {
		return nil, err
	}
	return n.Client.Compose(ctx, m)
}

// countedMemory adds what it holds to a total.
type countedMemory struct {
	all  *atomic.Int64
	held int64
}

func (m *countedMemory) Take(bytes int64) error {
	m.held += bytes
	if m.all.Add(bytes) > 64<<20 {
		return model.Errorf(model.CodeOverloaded, "scan", "memory is short")
	}
	return nil
}

func (m *countedMemory) Close() int64 {
	m.all.Add(-m.held)
	return m.held
}

func startNode(t *testing.T) *node {
	t.Parallel()
	fs, err := vfs.NewDirFS(t.TempDir())
	require.NoError(t, err)
	data, err := actors.OpenData(fs, rand.Reader, false)
	require.NoError(t, err)
	rt, err := live.New(live.Config{
		Node: data.Dir.Identity().NodeID, Incarnation: data.Dir.Identity().Incarnation, FS: fs,
		Log: slog.New(slog.DiscardHandler), StopTimeout: time.Minute, OnHalt: func(err error) { t.Error(err) },
	})
	require.NoError(t, err)
	var ready atomic.Bool
	opt := actors.DefaultOptions()
	opt.ReserveBytes, opt.AppendTimeout = 0, 15*time.Second
	opt.Settings.WarnUsedShare, opt.Settings.FullUsedShare, opt.Settings.ReadOnlyUsedShare = 1, 1, 1
	opt.Announced = func(ok bool, _ string) { ready.Store(ok) }
	_, err = actors.Start(rt, data, opt)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, rt.Stop())
		assert.NoError(t, data.Close())
	})
	require.Eventually(t, ready.Load, 2*time.Minute, 10*time.Millisecond)
	var held atomic.Int64
	may := Budget{func() Memory { return &countedMemory{all: &held} }, credit.NewPool(env.Live{}, 1)}
	t.Cleanup(func() {
		turns, _ := may.Turns.Use()
		assert.Zero(t, turns)
		assert.Zero(t, held.Load())
	})
	return &node{may: may, Client: edge.New(edge.Config{
		Node:  string(rt.Node()),
		Asker: rt.Edge(), Gateway: rt.Local(messages.GatewayPath), Disks: &data.Disks, BodyCredit: 256 << 20,
		StepTimeout: time.Minute, Ready: func() (bool, string) { return true, "" },
	})}
}

// client pushes in one session. Its chunks have chunkBytes, and their SHA-256 as their hash.
type client struct {
	*Session
	t   *testing.T
	may Budget
}

const chunkBytes = 64 << 10

func (n *node) client(t *testing.T, principal, dir, session string) client {
	objects := pending.Of(n, env.Live{}, model.DefaultTenant, dir, &model.Principal{Name: principal})
	return client{NewSession(objects, session), t, n.may}
}

// xorb is content under the name by which terms refer to it.
type xorb struct {
	name    wire.Hash
	content []byte
}

func (c client) sendXorb(chunks int) xorb {
	content := make([]byte, chunks*chunkBytes)
	_, _ = rand.Read(content)
	var body []byte
	for chunk := range slices.Chunk(content, chunkBytes) {
		body = append(binary.LittleEndian.AppendUint64(body, chunkBytes<<40|chunkBytes<<8), chunk...)
	}
	x := xorb{sha256.Sum256(content), content}
	require.NoError(c.t, c.PutXorb(c.t.Context(), x.name, bytes.NewReader(body)))
	return x
}

type file struct {
	terms   []wire.Term
	content []byte
}

func (f file) with(x xorb, first, end uint32) file {
	term := wire.Term{Xorb: x.name, Bytes: (end - first) * chunkBytes, First: first, End: end}
	return file{append(f.terms, term), slices.Concat(f.content, x.content[first*chunkBytes:end*chunkBytes])}
}

func (f file) id() pending.OID       { return sha256.Sum256(f.content) }
func (f file) firstChunk() wire.Hash { return sha256.Sum256(f.content[:chunkBytes]) }

func encodeEntry(h wire.Hash, fields [4]uint32) []byte {
	for word := range slices.Chunk(h[:], 8) {
		slices.Reverse(word)
	}
	out, _ := binary.Append(h[:], binary.LittleEndian, fields)
	return out
}

func shardOf(xorbs []xorb, files ...file) []byte {
	out, bookend := wire.AppendHead(nil)[:wire.EntryBytes], wire.AppendHead(nil)[wire.EntryBytes:]
	for _, f := range files {
		out = append(out, encodeEntry(wire.Hash{}, [4]uint32{1 << 30, uint32(len(f.terms))})...)
		for _, t := range f.terms {
			out = append(out, encodeEntry(t.Xorb, [4]uint32{0, t.Bytes, t.First, t.End})...)
		}
		out = append(out, encodeEntry(wire.Hash(f.id()), [4]uint32{})...)
	}
	out = append(out, bookend...)
	for _, x := range xorbs {
		var chunks []wire.Chunk
		for chunk := range slices.Chunk(x.content, chunkBytes) {
			chunks = append(chunks, wire.Chunk{Hash: sha256.Sum256(chunk), Bytes: chunkBytes})
		}
		out = wire.AppendXorb(out, x.name, chunks)
	}
	return append(out, bookend...)
}

func unlimited(int64) error { return nil }

func (c client) sendShard(shard []byte) error {
	name, err := c.PutShard(c.t.Context(), int64(len(shard)), bytes.NewReader(shard))
	require.NoError(c.t, err)
	return c.StoreFiles(c.t.Context(), name, unlimited, slog.New(slog.NewTextHandler(c.t.Output(), nil)))
}

func (c client) read(path string) (*messages.FileRow, []byte) {
	s, err := openSource(c.t.Context(), c.objects, path)
	require.NoError(c.t, err)
	content, err := s.readAt(c.t.Context(), 0, s.size())
	require.NoError(c.t, err)
	return s.row, content
}

func (c client) isEmpty(area string) bool {
	page, err := list(c.t.Context(), c.objects, area, "")
	require.NoError(c.t, err)
	return len(page.Files) == 0
}

// publish commits files, with or without their SHA-256, and returns the repository as a reader sees it.
func (n *node) publish(t *testing.T, hashed bool, files map[string][]byte) commit.Repo {
	service := releases.Service{Store: n, Tenant: model.DefaultTenant, StepTimeout: time.Minute}
	from, err := service.Stage(t.Context(), repo)
	require.NoError(t, err)
	for path, content := range files {
		req := &model.PutRequest{
			Tenant: model.DefaultTenant, Path: from + path, Size: -1, Body: bytes.NewReader(content),
		}
		if id := sha256.Sum256(content); hashed {
			req.Digests.SHA256 = id[:]
		}
		_, err = n.Put(t.Context(), req)
		require.NoError(t, err)
	}
	current, err := service.Commit(t.Context(), releases.Commit{Directory: repo, From: from})
	require.NoError(t, err)
	store := pending.Objects{Store: n, Env: env.Live{}, Tenant: model.DefaultTenant}
	readable := permit.Log{}.Defer(permit.Use{
		Tenant: store.Tenant, Path: repo, Tree: true, Actions: model.ActionRead, Content: true, Allowed: true,
	}, api.AuditRecord{})
	return commit.Repo{Releases: service, Pending: store, Current: current, Readable: readable}
}

// query returns the xorbs that the session offers for the first chunk of a file, or nil.
func (c client) query(r commit.Repo, firstChunk wire.Hash) []byte {
	ctx := c.t.Context()
	bases, err := c.FindBases(ctx, firstChunk, func() (commit.Repo, error) { return r, nil })
	require.NoError(c.t, err)
	lists, _ := c.OfferAll(ctx, bases, c.may, unlimited)
	return slices.Concat(lists...)
}

// termsOf returns the terms of the whole base that xorbs describe.
func termsOf(xorbs []byte) (terms []wire.Term) {
	for len(xorbs) > 0 {
		chunks, size := binary.LittleEndian.Uint32(xorbs[36:]), binary.LittleEndian.Uint32(xorbs[40:])
		name := wire.ParseChunk([wire.EntryBytes]byte(xorbs)).Hash
		terms = append(terms, wire.Term{Xorb: name, Bytes: size, End: chunks})
		xorbs = xorbs[wire.EntryBytes*(1+chunks):]
	}
	return terms
}
