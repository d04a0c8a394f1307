package edge

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"fmt"
	"hash"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// writePaths are the ways in which content gets to /r/a.
var writePaths = map[string]struct {
	bytes int
	write func(*faultRig, []byte) error
}{
	"a small file": {50, func(r *faultRig, b []byte) error { return r.write(b) }},
	"one record":   {4 * shrunkMiB, func(r *faultRig, b []byte) error { return r.write(b) }},
	"an upload":    {41 * shrunkMiB, func(r *faultRig, b []byte) error { return r.write(b) }},
	"an unknown size": {17 * shrunkMiB, func(r *faultRig, b []byte) error {
		return r.write(b, func(req *model.PutRequest) { req.Size = -1 })
	}},
	"little memory": {4 * shrunkMiB, func(r *faultRig, b []byte) error {
		r.leaveMemory(2 * mib)
		return r.write(b)
	}},
	"a batch": {50, func(r *faultRig, b []byte) error {
		outcomes, err := r.batch(batchItem("/r/a", b))
		return cmp.Or(err, outcomes[0])
	}},
	"a batch with little memory": {4 * shrunkMiB, func(r *faultRig, b []byte) error {
		r.leaveMemory(2 * mib)
		outcomes, err := r.batch(batchItem("/r/a", b))
		return cmp.Or(err, outcomes[0])
	}},
}

// failEachRequest repeats a write, and loses another one of its requests each time. At last it loses none.
func failEachRequest(t *testing.T, name string, content []byte, key model.KeyID, write func(*faultRig) error) {
	for n, lost := int64(1), true; lost && !t.Failed(); n++ {
		lost = false
		onFaultRig(t, fmt.Sprint(name, ", request ", n), func(t *testing.T, r *faultRig) {
			var requests atomic.Int64
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				if requests.Add(1) != n {
					return nil, nil
				}
				r.hold(msg)
				return nil, errNoReply
			}
			err := write(r)
			synctest.Wait()
			lost, r.intercept = requests.Load() >= n, nil
			if lost {
				assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(err), "%v", err)
				assert.Empty(t, r.files)
				return
			}
			require.NoError(t, err)
			r.expect(t.Context(), "/r/a", content, key)
		})
	}
}

func TestWrite_ReportsAnyLostRequestAndReleasesEverything(t *testing.T) {
	for name, path := range writePaths {
		content := uneven(path.bytes)
		failEachRequest(t, name, content, 0, func(r *faultRig) error { return path.write(r, content) })
		failEachRequest(t, name+" under a new rule", content, 10, func(r *faultRig) error {
			r.setRule(&messages.EncodingRule{Encrypt: true})
			return path.write(r, content)
		})
	}
	content := uneven(100)
	failEachRequest(t, "stored records", content, 0, func(r *faultRig) error {
		return r.write(content, func(req *model.PutRequest) {
			req.Stored, req.Checksum = []model.StoredBody{{Bytes: 60}, {Bytes: 40}}, new(crc32c(content))
		})
	})
}

// holdFirstBody makes the gateway answer that it still reads the first body.
func (r *faultRig) holdFirstBody() {
	var done atomic.Bool
	r.intercept = func(msg messages.Headed) (proto.Message, error) {
		hasBody := is[*messages.Put](msg) || is[*messages.UploadPart](msg) || is[*messages.PutBatch](msg)
		if !hasBody || done.Swap(true) {
			return nil, nil
		}
		r.hold(msg)
		reply, err := r.recordRig.Ask(r.t.Context(), nil, msg)
		switch reply := reply.(type) {
		case *messages.PutReply:
			reply.BodyHeld = true
		case *messages.UploadPartReply:
			reply.BodyHeld = true
		case *messages.PutBatchReply:
			reply.Items[0].BodyHeld = true
		}
		return reply, err
	}
}

func TestWrite_NeitherReusesNorEncryptsABodyThatTheGatewayHolds(t *testing.T) {
	for name, path := range writePaths {
		for _, key := range []model.KeyID{0, 10} {
			onFaultRig(t, name, func(t *testing.T, r *faultRig) {
				if key != 0 {
					r.setRule(&messages.EncodingRule{Encrypt: true})
				}
				r.holdFirstBody()
				require.NoError(t, path.write(r, uneven(path.bytes)))
				r.expect(t.Context(), "/r/a", uneven(path.bytes), key)
			})
		}
	}
}

// onRead is an empty reader that calls a function.
type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestPut_ABadBodyStoresNothingAndReleasesEverything(t *testing.T) {
	brokenEnd := func(r *model.PutRequest) { r.Body = io.MultiReader(r.Body, iotest.ErrReader(io.ErrUnexpectedEOF)) }
	for name, fault := range map[string]func(*model.PutRequest){
		"too short":               func(r *model.PutRequest) { r.Size++ },
		"too long":                func(r *model.PutRequest) { r.Size-- },
		"another checksum":        func(r *model.PutRequest) { r.Checksum = new(uint32(1)) },
		"broken at its end":       brokenEnd,
		"broken, of unknown size": func(r *model.PutRequest) { brokenEnd(r); r.Size = -1 },
		"a short stored record": func(r *model.PutRequest) {
			r.Stored, r.Checksum, r.Body = []model.StoredBody{{Bytes: 9}}, new(uint32(1)), io.LimitReader(r.Body, 8)
		},
		"more than its stored records": func(r *model.PutRequest) {
			r.Stored, r.Checksum = []model.StoredBody{{Bytes: 9}}, new(uint32(1))
		},
	} {
		for _, size := range []int{50, 4 * shrunkMiB, 4*shrunkMiB + 1, 16 * shrunkMiB, 16*shrunkMiB + 1} {
			onFaultRig(t, fmt.Sprint(name, ", ", size), func(t *testing.T, r *faultRig) {
				assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(r.write(uneven(size), fault)))
				assert.Empty(t, r.files)
			})
		}
	}
}

func TestPut_ACancelledUploadStopsReadingAndIsDropped(t *testing.T) {
	onFaultRig(t, "", func(t *testing.T, r *faultRig) {
		ctx, cancel := context.WithCancel(t.Context())
		rest := bytes.NewReader(uneven(7 * shrunkMiB))
		_, err := r.Put(ctx, &model.PutRequest{Path: "/a", Size: 10 * shrunkMiB,
			Body: io.MultiReader(bytes.NewReader(uneven(3*shrunkMiB)), onRead(cancel), iotest.OneByteReader(rest))})
		assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(err))
		assert.Equal(t, 7*shrunkMiB-1, rest.Len())
	})
}

func TestPut_AClientMayStallAtAnyOffset(t *testing.T) {
	content := uneven(9*shrunkMiB + 3)
	for _, at := range []int{0, 5, shrunkMiB, shrunkMiB + 5, 8 * shrunkMiB, len(content) - 1, len(content)} {
		onFaultRig(t, fmt.Sprint(at), func(t *testing.T, r *faultRig) {
			stall := onRead(func() { elapse(t.Context(), r.cfg.StepTimeout) })
			require.NoError(t, r.write(content, func(req *model.PutRequest) {
				rest := iotest.OneByteReader(bytes.NewReader(content[at:]))
				req.Body = io.MultiReader(bytes.NewReader(content[:at]), stall, rest)
			}))
			r.expect(t.Context(), "/r/a", content, 0)
			assert.LessOrEqual(t, len(r.bodies), 8, "one stall makes one small part")
			assert.NotContains(t, r.bodies, []byte{})
		})
	}
}

// slowDigest is slower than the cluster, and slowest for the smallest parts, which come first.
type slowDigest struct{ hash.Hash }

func (d slowDigest) Write(p []byte) (int, error) {
	<-time.After(time.Second / time.Duration(len(p)))
	return d.Hash.Write(p)
}

func TestPut_ASlowDigestGetsTheContentInOrderBeforeTheCommit(t *testing.T) {
	content := uneven(41 * shrunkMiB)
	want := md5.Sum(content)
	for _, free := range []int64{2 * mib, 200 * mib} {
		for _, encrypt := range []bool{false, true} {
			onFaultRig(t, fmt.Sprint(free, encrypt), func(t *testing.T, r *faultRig) {
				r.leaveMemory(free)
				r.setRule(&messages.EncodingRule{Encrypt: encrypt})
				var got []byte
				require.NoError(t, r.write(content, func(req *model.PutRequest) {
					digest := slowDigest{md5.New()}
					req.Digest = digest
					req.Late = func() model.Digests { got = digest.Sum(nil); return model.Digests{} }
				}))
				assert.Equal(t, want[:], got)
			})
		}
	}
}

func TestPut_ItsPartsInFlightFollowBandwidthAndDelay(t *testing.T) {
	for name, c := range map[string]struct {
		rate        float64
		delay       time.Duration // of a part, apart from its transfer
		free        int64         // memory
		least, most int64         // in flight at the peak
	}{
		"a short path":      {10 * gigabit, time.Millisecond, 200 * mib, maxFlightBytes, maxFlightBytes},
		"a slow, long path": {gigabit / 100, 60 * time.Millisecond, 200 * mib, maxFlightBytes, maxFlightBytes},
		"a fast, long path": {10 * gigabit, 60 * time.Millisecond, 200 * mib, reads.MaxWindow, reads.MaxWindow},
		"short of memory":   {10 * gigabit, 60 * time.Millisecond, 80 * mib, mib, maxFlightBytes},
	} {
		onFaultRig(t, name, func(t *testing.T, r *faultRig) {
			r.leaveMemory(c.free)
			// In MiB. Only the first half counts, because the last part does not wait. The window is open after 190 to
			// 320 MiB, depending on the order in which the parts of one instant reach the link.
			const size = 1024
			var mu sync.Mutex
			var inFlight, sent, peak int64
			var idleAt time.Time // of the link
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				m, ok := msg.(*messages.UploadPart)
				if !ok {
					return nil, nil
				}
				bytes := r.weigh(int64(len(m.Body)))
				mu.Lock()
				inFlight += bytes
				sent += bytes
				if sent < size/2*mib {
					peak = max(peak, inFlight)
				}
				idleAt = time.Now().Add(max(0, time.Until(idleAt)) + transferTime(int(bytes), c.rate))
				took := time.Until(idleAt) + c.delay
				mu.Unlock()
				elapse(t.Context(), took)
				mu.Lock()
				defer mu.Unlock()
				inFlight -= bytes
				return nil, nil
			}
			require.NoError(t, r.write(uneven(size*shrunkMiB)))
			assert.GreaterOrEqual(t, peak, c.least)
			assert.LessOrEqual(t, peak, c.most)
		})
	}
}

func TestPut_LeavesTheWindowOfTheBacklogWhateverItsOutcome(t *testing.T) {
	for _, outcome := range []error{nil, errNoReply} {
		for _, size := range []int{shrunkMiB, 9 * shrunkMiB} {
			onFaultRig(t, fmt.Sprint(size, outcome), func(t *testing.T, r *faultRig) {
				defer r.backlog.Open("", mib).Close(false) // keeps the queue alive
				r.intercept = func(msg messages.Headed) (proto.Message, error) {
					if is[*messages.Put](msg) || is[*messages.UploadPart](msg) {
						return nil, outcome
					}
					return nil, nil
				}
				for range 10 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					_, err := r.Put(ctx, &model.PutRequest{Size: int64(size), Body: bytes.NewReader(uneven(size))})
					require.Equal(t, outcome, err)
					elapse(t.Context(), time.Minute)
					cancel()
				}
			})
		}
	}
}

func TestPut_RetriesOnlyForRulesAndKeysAndNotForever(t *testing.T) {
	for reason, want := range map[string]int{
		model.ReasonRulesChanged: maxRuleTries, model.ReasonEncryptionRequired: maxRuleTries,
		"key_retired": maxRuleTries, model.ReasonKeyMissing: 1, "source_changed": 1,
	} {
		onFaultRig(t, reason, func(t *testing.T, r *faultRig) {
			sent := map[*messages.FileAttributes]bool{} // a message must not be changed and sent again
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				if m, ok := msg.(*messages.Put); ok && len(sent) <= maxRuleTries {
					sent[m.File] = true
					assert.Equal(t, "key", m.IdempotencyKey)
					return &messages.PutReply{Error: because(model.CodeConflict, reason)}, nil
				}
				return nil, nil
			}
			err := r.write(uneven(50), func(req *model.PutRequest) { req.IdempotencyKey = "key" })
			assert.Equal(t, reason, model.ReasonOf(err))
			assert.Len(t, sent, want)
		})
	}
}

func TestWrite_StoresNothingInClearWithoutItsKey(t *testing.T) {
	for name, path := range writePaths {
		for _, keys := range []model.Keys{nil, FixedKeys{}} {
			onFaultRig(t, name, func(t *testing.T, r *faultRig) {
				r.cfg.Keys = keys
				r.setRule(&messages.EncodingRule{Encrypt: true})
				assert.Equal(t, model.ReasonNoKey, model.ReasonOf(path.write(r, uneven(path.bytes))))
				assert.Empty(t, r.bodies)
			})
		}
	}
}

func TestReuse_KeepsALargeBufferOnlyWhileOthersCanBeAdmitted(t *testing.T) {
	for free, kept := range map[int64]int{8 * mib: mib, 16 * mib: 8 * mib} {
		onFaultRig(t, fmt.Sprint(free), func(t *testing.T, r *faultRig) {
			r.leaveMemory(free)
			b := r.credit.try("", credit.Shared, len(classes)-1)
			r.credit.reuse(b, true)
			assert.Equal(t, kept, classes[b.class])
			assert.True(t, r.credit.Has("next", free-int64(kept)))
			r.credit.release(b)
		})
	}
}

func TestPut_ThatGetsNoLargerBufferReleasesItsFirstOne(t *testing.T) {
	onFaultRig(t, "", func(t *testing.T, r *faultRig) {
		r.leaveMemory(mib / 2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := r.Put(ctx, &model.PutRequest{Size: 9 * shrunkMiB, Body: bytes.NewReader(uneven(9 * shrunkMiB))})
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
		assert.False(t, r.Crowded())
	})
}
