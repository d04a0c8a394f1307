package edge

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func batchItem(path string, content []byte) *model.BatchItem {
	return &model.BatchItem{Path: path, Size: int64(len(content)), Body: bytes.NewReader(content)}
}

// distinctItems returns items with different paths.
func distinctItems(count, size int) (items []*model.BatchItem) {
	for i := range count {
		items = append(items, batchItem(fmt.Sprint("/", i), uneven(size)))
	}
	return items
}

// batch returns the outcomes of the items that were answered.
func (r *faultRig) batch(items ...*model.BatchItem) (outcomes []error, err error) {
	read := 0
	next := func() (*model.BatchItem, error) {
		if read == len(items) {
			return nil, io.EOF
		}
		read++
		return items[read-1], nil
	}
	err = r.PutBatch(r.t.Context(), &model.BatchRequest{Size: -1, Next: next},
		func(i int, path string, _ *messages.PutReply, err error) {
			assert.Equal(r.t, items[i].Path, path)
			outcomes = append(outcomes, err)
		})
	return outcomes, err
}

func TestPutBatch_ALaterItemDoesNotOvertakeASlowOneOfTheSamePath(t *testing.T) {
	refused := slices.Repeat([]*model.BatchItem{{Path: "/a", Err: assert.AnError}}, pieceItems)
	for name, c := range map[string]struct {
		before []*model.BatchItem
		bytes  int
	}{
		"in the next group":              {nil, 50},
		"stored alone":                   {nil, 9 * shrunkMiB},
		"after another group":            {distinctItems(firstItems, 0), 50},
		"after a group of refused items": {append(distinctItems(firstItems, 0), refused...), 50},
	} {
		onFaultRig(t, name, func(t *testing.T, r *faultRig) {
			older, newer := uneven(shrunkMiB), uneven(c.bytes)
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				if m, ok := msg.(*messages.PutBatch); ok {
					elapse(t.Context(), time.Duration(1+len(m.Items[0].Body))*time.Millisecond)
				}
				return nil, nil
			}
			_, err := r.batch(append(c.before, batchItem("/a", older), batchItem("/a", newer))...)
			require.NoError(t, err)
			require.EqualValues(t, len(newer), r.files["/a"].SizeBytes)
		})
	}
}

func TestPutBatch_LimitsItsItemsAndBytesInFlight(t *testing.T) {
	for size, most := range map[int]int{0: model.MaxBatchGroupItems, shrunkMiB: model.MaxExtentBytes / mib} {
		onFaultRig(t, fmt.Sprint(size), func(t *testing.T, r *faultRig) {
			var inFlight atomic.Int64
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				items := int64(len(msg.(*messages.PutBatch).Items))
				assert.LessOrEqual(t, inFlight.Add(items), int64(most))
				elapse(t.Context(), time.Second)
				inFlight.Add(-items)
				return nil, nil
			}
			outcomes, err := r.batch(distinctItems(3*most, size)...)
			require.NoError(t, errors.Join(append(outcomes, err)...))
			assert.Len(t, r.files, 3*most)
		})
	}
}

func TestPutBatch_EndsEarlyOnlyIfLaterGroupsWouldFailToo(t *testing.T) {
	for code, ends := range map[model.Code]bool{model.CodeNoMaster: true, model.CodeConflict: false} {
		onFaultRig(t, string(code), func(t *testing.T, r *faultRig) {
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				r.hold(msg)
				failed := []*messages.PutReply{{Error: because(code, "")}}
				return &messages.PutBatchReply{Items: slices.Repeat(failed, len(msg.(*messages.PutBatch).Items))}, nil
			}
			outcomes, err := r.batch(distinctItems(40, shrunkMiB)...)
			assert.Equal(t, ends, err != nil)
			assert.Equal(t, ends, len(outcomes) < 40)
			assert.NotContains(t, outcomes, nil)
		})
	}
}

func TestPutBatch_RetriesOnlyRejectedItemsAndKeepsTheOutcomesOfTheOthers(t *testing.T) {
	onFaultRig(t, "", func(t *testing.T, r *faultRig) {
		r.rejections = 1
		r.intercept = func(msg messages.Headed) (proto.Message, error) {
			if is[*messages.PutBatch](msg) && r.rejections == 0 {
				return nil, errNoReply
			}
			return nil, nil
		}
		outcomes, err := r.batch(distinctItems(2, 10)...)
		require.NoError(t, err)
		assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(outcomes[0]))
		assert.NoError(t, outcomes[1])
	})
}

func TestPutBatch_DoesNotRetryAnItemAfterALaterOneOfItsPathWasStored(t *testing.T) {
	onFaultRig(t, "", func(t *testing.T, r *faultRig) {
		retired, sent := &messages.PutReply{Error: because(model.CodeUnavailable, "key_retired")}, false
		r.intercept = func(msg messages.Headed) (proto.Message, error) {
			if m, ok := msg.(*messages.PutBatch); ok && !sent {
				sent = true
				return &messages.PutBatchReply{Items: []*messages.PutReply{retired, r.onPut(m.Items[1]), retired}}, nil
			}
			return nil, nil
		}
		_, err := r.batch(batchItem("/a", []byte("old")), batchItem("/a", []byte("new")), batchItem("/b", nil))
		require.NoError(t, err)
		r.expect(t.Context(), "/a", []byte("new"), 0)
		assert.Contains(t, r.files, "/b")
	})
}

func TestPutBatch_ATruncatedFirstItemReleasesItsBuffer(t *testing.T) {
	onFaultRig(t, "", func(t *testing.T, r *faultRig) {
		truncated := batchItem("/a", uneven(10))
		truncated.Size++
		_, err := r.batch(truncated)
		assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err))
		assert.Empty(t, r.files)
	})
}

func TestPutBatch_EndsEarlyIfTheGatewayDoesNotReply(t *testing.T) {
	onFaultRig(t, "", func(t *testing.T, r *faultRig) {
		r.intercept = func(messages.Headed) (proto.Message, error) { return nil, errNoReply }
		outcomes, err := r.batch(distinctItems(40, shrunkMiB)...)
		assert.Equal(t, errNoReply, err)
		assert.Less(t, len(outcomes), 40)
	})
}
