package edge

import (
	"bytes"
	"context"
	"crypto/md5"
	"hash/crc32"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
	"tiercel/store/codec"
)

// FixedKeys is a keyring, by name.
type FixedKeys map[string]model.Key

func (k FixedKeys) Active(_ context.Context, _, name string) (model.Key, error) {
	if key, ok := k[name]; ok {
		return key, nil
	}
	return model.Key{}, because(model.CodeInvalidArgument, model.ReasonNoKey).Err("key")
}

func (k FixedKeys) ByID(id model.KeyID) (model.Key, error) {
	for _, key := range k {
		if key.ID == id {
			return key, nil
		}
	}
	return model.Key{}, because(model.CodeUnavailable, model.ReasonKeyMissing).Err("key")
}

func because(code model.Code, reason string) *messages.Error {
	return &messages.Error{Code: string(code), Details: map[string]string{model.DetailReason: reason}}
}

// recordRig is an edge whose cluster keeps records in memory, on another node.
type recordRig struct {
	*Client
	t    *testing.T
	keys FixedKeys

	mu             sync.Mutex
	current        *messages.EncodingRules
	bodies         [][]byte // by the offset of their extent
	parts          map[uint64]*messages.Extent
	files          map[string]*messages.FileRow
	last           *messages.FileAttributes
	rejections     int // of the next checks of a version, as if other rules kept changing
	retired        model.KeyID
	trips, fetched int
}

func newRecordRig(t *testing.T) *recordRig {
	r := &recordRig{t: t, files: map[string]*messages.FileRow{}}
	r.keys = FixedKeys{"": {ID: 10, Secret: &[32]byte{1}}, "hr": {ID: 11, Secret: &[32]byte{2}}}
	r.Client = New(Config{
		Asker: r, Node: "edge", Keys: r.keys, StepTimeout: time.Hour, Ready: func() (bool, string) { return true, "" },
		Disk: func(string) *actor.PID { return nil }, Reads: fetch.Config{ReadAheadBytes: 64 * mib},
	})
	r.holders.learn(&messages.DescribeVolumesReply{Volumes: []*messages.VolumeRow{on(1, "a")}})
	t.Cleanup(func() {
		held, _ := r.BodyMemory()
		assert.Zero(t, held, "memory was not returned")
	})
	return r
}

// setRule replaces the rule of /r/ without the knowledge of the edge.
func (r *recordRig) setRule(rule *messages.EncodingRule) {
	rule.Prefix = "/r/"
	r.current = &messages.EncodingRules{Version: r.current.GetVersion() + 1, Rules: []*messages.EncodingRule{rule}}
}

func (r *recordRig) Ask(_ context.Context, _ *actor.PID, msg messages.Headed) (proto.Message, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch m := msg.(type) {
	case *messages.Query:
		return &messages.QueryReply{Encoding: r.current}, nil
	case *messages.Stat:
		return &messages.StatReply{Row: r.files[m.Path]}, nil
	case *messages.ClusterStatus:
		return &messages.ClusterStatusReply{Unchecked: true}, nil
	case *messages.Put:
		return r.onPut(m), nil
	case *messages.PutBatch:
		reply := &messages.PutBatchReply{}
		for _, item := range m.Items {
			reply.Items = append(reply.Items, r.onPut(item))
		}
		return reply, nil
	case *messages.OpenUpload:
		r.parts = map[uint64]*messages.Extent{}
		return &messages.OpenUploadReply{Error: r.checkRules(m.File)}, nil
	case *messages.UploadPart:
		r.parts[m.Part] = r.record(m.Body, m.Encoding)
		return &messages.UploadPartReply{}, nil
	case *messages.FinishUpload:
		extents := make([]*messages.Extent, len(r.parts))
		for i, e := range r.parts {
			extents[i] = e
		}
		return r.commit(m.File, extents...), nil
	case *messages.ReadExtent:
		r.trips, r.fetched = r.trips+1, r.fetched+int(m.To-m.From)
		return &messages.ReadExtentReply{Body: r.bodies[m.Extent.Offset][m.From:m.To]}, nil
	}
	return nil, model.Errorf(model.CodeInternal, "ask", "%T is not expected", msg)
}

func (r *recordRig) checkRules(f *messages.FileAttributes) *messages.Error {
	if f.RulesVersion == nil || (*f.RulesVersion == r.current.GetVersion() && r.rejections <= 0) {
		return nil
	}
	r.rejections--
	return because(model.CodeConflict, model.ReasonRulesChanged)
}

func (r *recordRig) onPut(m *messages.Put) *messages.PutReply {
	if m.Shares != nil {
		return r.commit(m.File, r.files[m.Shares.Path].Extents...)
	}
	if r.retired != 0 && m.Encoding.Model().Key == r.retired {
		r.keys[""] = r.keys["hr"] // the node has learned of the next version meanwhile
		return &messages.PutReply{Error: because(model.CodeUnavailable, "key_retired")}
	}
	if err := r.checkRules(m.File); err != nil {
		return &messages.PutReply{Error: err}
	}
	return r.commit(m.File, r.record(m.Body, m.Encoding))
}

func (r *recordRig) record(body []byte, e *messages.Encoding) *messages.Extent {
	r.bodies = append(r.bodies, bytes.Clone(body))
	return &messages.Extent{Volume: 1, Offset: uint64(len(r.bodies) - 1), BodyBytes: uint64(len(body)), Encoding: e}
}

func (r *recordRig) commit(f *messages.FileAttributes, extents ...*messages.Extent) *messages.PutReply {
	row := &messages.FileRow{Extents: extents}
	row.SetAttributes(f)
	r.files[f.Path], r.last = row, f
	return &messages.PutReply{Row: row}
}

func (r *recordRig) encoded(content []byte, o codec.Options) *messages.Extent {
	body, e, err := r.encode(bytes.Clone(content), o)
	require.NoError(r.t, err)
	return r.record(body, e)
}

func (r *recordRig) store(req model.PutRequest, content []byte) *messages.FileRow {
	req.Size, req.Body = int64(len(content)), bytes.NewReader(content)
	reply, err := r.Put(r.t.Context(), &req)
	require.NoError(r.t, err)
	return reply.Row
}

// expect checks the content of a file, and the key of its records.
func (r *recordRig) expect(ctx context.Context, path string, content []byte, key model.KeyID) {
	r.t.Helper()
	row, got := r.files[path], make([]byte, len(content))
	require.NoError(r.t, r.ReadAt(ctx, "", path, row, 0, got))
	assert.True(r.t, bytes.Equal(content, got), "wrong content of %s", path)
	assert.Equal(r.t, crc32c(content), row.Crc32C)
	assert.Equal(r.t, key != 0, row.Encryption != nil, path)
	for _, e := range row.Extents {
		assert.Equal(r.t, key, e.Encoding.Model().Key, path)
	}
}

// uneven returns content whose first half is random, and whose second half compresses well.
func uneven(n int) []byte {
	b := bytes.Clone(noise()[:n])
	for i := n / 2; i < n; i++ {
		b[i] &= 3
	}
	return b
}

func TestEncode_FollowsRulesThatHaveJustChanged(t *testing.T) {
	small, large, part := uneven(5000), uneven(parallelDigestBytes), &messages.MultipartRef{Name: "u", Part: "1"}
	for name, write := range map[string]func(*recordRig) (path string, content []byte){
		"a small file": func(r *recordRig) (string, []byte) {
			r.store(model.PutRequest{Path: "/r/a"}, small)
			return "/r/a", small
		},
		"a part with a digest": func(r *recordRig) (string, []byte) {
			digest, want := md5.New(), md5.Sum(large)
			r.store(model.PutRequest{Path: "/label", FinalPath: "/r/a", Digest: digest}, large)
			assert.Equal(r.t, want[:], digest.Sum(nil))
			return "/label", large
		},
		"a part of a link": func(r *recordRig) (string, []byte) {
			file := &messages.FileAttributes{Path: "/r/a", Part: part, Crc32C: crc32c(small)}
			file.SizeBytes = uint64(len(small))
			_, err := r.PutGroup(r.t.Context(), []*messages.Put{{File: file, Body: small}})
			require.NoError(r.t, err)
			return part.Label(), small
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecordRig(t)
			for _, rule := range []*messages.EncodingRule{
				{Compress: true, Encrypt: true}, {Encrypt: true, KeyName: "hr"}, {Compress: true, Erasure: 0x402}, {},
			} {
				r.setRule(rule)
				key := r.keys[rule.KeyName].ID
				if !rule.Encrypt {
					key = 0
					clear(r.keys) // the cached rule fails before the write is sent
				}
				path, content := write(r)
				r.expect(t.Context(), path, content, key)
				assert.Equal(t, rule.Erasure, r.last.Erasure)
				assert.Equal(t, rule.Compress, r.files[path].Extents[0].BodyBytes < uint64(len(content)))
			}
		})
	}
}

func TestPut_SucceedsWhileTheRulesKeepChanging(t *testing.T) {
	r := newRecordRig(t)
	r.setRule(&messages.EncodingRule{Encrypt: true})
	r.rejections = 1000
	for _, size := range []int{100, parallelDigestBytes} { // one message; an upload
		r.store(model.PutRequest{Path: "/r/a", Digest: crc32.NewIEEE()}, uneven(size))
		r.expect(t.Context(), "/r/a", uneven(size), 10)
	}
	unknown := &messages.Encryption{Mode: uint32(model.WithNamedKey), KeyName: "unknown"}
	replies, err := r.PutGroup(t.Context(), []*messages.Put{
		{Body: []byte("b"), File: &messages.FileAttributes{Path: "/r/b", Encryption: unknown}},
		{Body: []byte("c"), File: &messages.FileAttributes{Path: "/r/c", SizeBytes: 1, Crc32C: crc32c([]byte("c"))}},
	})
	require.NoError(t, err)
	require.Nil(t, replies[1].Error)
	r.expect(t.Context(), "/r/c", []byte("c"), 10)
}

func TestPut_EncryptsAgainIfItsKeyIsRetiredMeanwhile(t *testing.T) {
	r := newRecordRig(t)
	r.retired = 10
	r.store(model.PutRequest{Path: "/a", Encryption: model.Encryption{Mode: model.WithDefaultKey}}, uneven(100))
	r.expect(t.Context(), "/a", uneven(100), 11)
}

func TestPutGroup_FailsSingleFilesAndKeepsTheOrderOfAPath(t *testing.T) {
	r := newRecordRig(t)
	item := func(path, text, key string) *messages.Put {
		return &messages.Put{Body: []byte(text), File: &messages.FileAttributes{
			Path: path, SizeBytes: uint64(len(text)), Crc32C: crc32c([]byte(text)),
			Encryption: &messages.Encryption{Mode: uint32(model.WithNamedKey), KeyName: key},
		}}
	}
	r.rejections = 1
	replies, err := r.PutGroup(t.Context(),
		[]*messages.Put{item("/a", "old", "hr"), item("/b", "x", "unknown"), item("/a", "new", "hr")})
	require.NoError(t, err)
	assert.Nil(t, replies[0].Error)
	assert.Equal(t, model.ReasonNoKey, model.ReasonOf(replies[1].Error.Err("put")))
	r.expect(t.Context(), "/a", []byte("new"), 11)
}

func TestCopy_KeepsEncryptionAndSharesOnlyUnderTheSameKey(t *testing.T) {
	r, ctx, content := newRecordRig(t), t.Context(), uneven(5000)
	r.store(model.PutRequest{Path: "/plain"}, content)
	named := model.Encryption{Mode: model.WithNamedKey, KeyName: "hr"}
	r.store(model.PutRequest{Path: "/hr", Encryption: named}, content)
	r.store(model.PutRequest{Path: "/r/hr", Encryption: named, Placed: 3}, content)
	r.setRule(&messages.EncodingRule{Encrypt: true})
	for _, c := range []struct {
		from, to string
		key      model.KeyID
		shares   bool
	}{
		{"/plain", "/r/a", 10, false},
		{"/r/a", "/r/b", 10, true},
		{"/r/a", "/outside", 10, true},
		{"/hr", "/r/c", 10, false},
		{"/r/hr", "/another-tier", 11, false},
	} {
		records := len(r.bodies)
		_, err := r.Copy(ctx, "", c.from, c.to, true)
		require.NoError(t, err)
		r.expect(ctx, c.to, content, c.key)
		assert.Equal(t, c.shares, len(r.bodies) == records, c.to)
	}
	_, err := r.Retier(ctx, &model.RetierRequest{Path: "/r/hr", Tier: 2})
	require.NoError(t, err)
	r.expect(ctx, "/r/hr", content, 11)
}

func TestCustomerKey_IsNotCompressedAndItsRecordsCanBeStoredAgainWithoutIt(t *testing.T) {
	r, content, secret := newRecordRig(t), uneven(5000), &[32]byte{9}
	r.setRule(&messages.EncodingRule{Compress: true, Encrypt: true})
	customer := model.Encryption{Mode: model.WithCustomerKey, CustomerKey: secret}
	row := r.store(model.PutRequest{Path: "/r/a", Encryption: customer}, content)
	assert.Len(t, r.bodies[0], codec.Bound(len(content)))
	_, err := r.Copy(t.Context(), "", "/r/a", "/b", true)
	assert.Equal(t, errCustomerKey, err)

	record := model.StoredBody{Bytes: len(r.bodies[0]), Encoding: row.Extents[0].Encoding.Model()}
	content = slices.Repeat(content, 2)
	_, err = r.Put(t.Context(), &model.PutRequest{
		Path: "/r/b", Size: int64(len(content)), Checksum: new(crc32c(content)), Encryption: row.Encryption.Request(),
		Stored: []model.StoredBody{record, {}, record}, Body: bytes.NewReader(slices.Repeat(r.bodies[0], 2)),
	})
	require.NoError(t, err)
	r.expect(model.ReadingWith(t.Context(), secret), "/r/b", content, model.CustomerKeyID)
}
