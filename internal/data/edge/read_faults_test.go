package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime/live"
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/codec"
)

func TestAsk_RepeatsOnlyARequestThatNoActorHasReceived(t *testing.T) {
	absent := because(model.CodeUnavailable, live.NoActor).Err("ask")
	for name, c := range map[string]struct {
		err, want            error
		lasts, timeout, took time.Duration
	}{
		"the gateway restarts":   {absent, nil, time.Second, time.Hour, time.Second},
		"the gateway stays away": {absent, absent, time.Minute, time.Hour, 2 * time.Second},
		"the client leaves":      {absent, absent, time.Minute, time.Millisecond, time.Millisecond},
		"the reply is lost":      {errNoReply, errNoReply, time.Second, time.Hour, 0},
	} {
		onFaultRig(t, name, func(t *testing.T, r *faultRig) {
			began := time.Now()
			r.cfg.StepTimeout = 2 * time.Second
			r.intercept = func(messages.Headed) (proto.Message, error) {
				if time.Since(began) < c.lasts {
					return nil, c.err
				}
				return &messages.MutationReply{}, nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			_, err := r.Delete(ctx, "", "/a", nil)
			assert.Equal(t, c.want, err)
			assert.Equal(t, c.took, time.Since(began))
		})
	}
}

func TestExtents_ChecksEveryPageOfAManifest(t *testing.T) {
	extents, lost := []*messages.Extent{piece(1, 10), piece(2, 10)}, on(2, "b")
	lost.Lost = []*messages.LostRange{{To: mib}}
	type page = messages.ReadManifestReply
	for name, c := range map[string]struct {
		second *page
		code   model.Code
	}{
		"complete":  {&page{Extents: extents[1:], Volumes: []*messages.VolumeRow{on(2, "b")}}, ""},
		"lost":      {&page{Extents: extents[1:], Volumes: []*messages.VolumeRow{lost}}, model.CodeCorrupt},
		"truncated": {&page{}, model.CodeCorrupt},
		"replaced":  {&page{Error: because(model.CodeNotFound, "")}, model.CodeNotFound},
	} {
		onFaultRig(t, name, func(t *testing.T, r *faultRig) {
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				return []*page{{Extents: extents[:1]}, c.second}[msg.(*messages.ReadManifest).First], nil
			}
			got, err := r.Extents(t.Context(), "", "/a", &messages.FileRow{Manifest: 1, ManifestExtents: 2})
			if c.code != "" {
				assert.Equal(t, c.code, model.CodeOf(err))
				return
			}
			assert.Equal(t, extents, got)
			assert.Equal(t, []string{"b"}, memberDisks(r.holders.of(2)))
		})
	}
}

func TestReadExtent_TakesAShortReplyForADamagedCopy(t *testing.T) {
	onFaultRig(t, "", func(t *testing.T, r *faultRig) {
		r.intercept = func(messages.Headed) (proto.Message, error) {
			return &messages.ReadExtentReply{Body: uneven(10)[:9]}, nil
		}
		_, err := r.ReadExtent(t.Context(), piece(1, 10), 0, 10, nil)
		assert.Equal(t, model.CodeCorrupt, model.CodeOf(err))
	})
}

func TestDecode_DeliversNothingFromADamagedBlockOn(t *testing.T) {
	for _, step := range []int{codec.BlockBytes / 4, codec.BlockBytes, 4 * codec.BlockBytes} {
		r := newRecordRig(t)
		e := r.encoded(uneven(3*codec.BlockBytes), codec.Options{Key: r.keys[""]})
		r.bodies[0][e.BodyBytes/2] ^= 1
		body := r.OpenExtents(t.Context(), []*messages.Extent{e}, 0, e.ContentBytes())
		delivered := 0
		for range 12 {
			n, err := body.Read(make([]byte, step))
			assert.NotErrorIs(t, err, io.EOF)
			delivered += n
		}
		assert.LessOrEqual(t, delivered, codec.BlockBytes)
		assert.NoError(t, body.Close())
	}
}

func TestHolders_FollowTheNewestReplyWithinALimit(t *testing.T) {
	c := New(Config{})
	c.learn([]*messages.VolumeRow{on(1, "a", "b")}, []string{"a", "b"})
	c.learn([]*messages.VolumeRow{on(2, "a")}, nil)
	assert.Equal(t, []bool{false, true}, []bool{c.holders.isAway("a"), c.holders.isAway("b")})
	for id := range uint64(maxKnownVolumes + 1) {
		c.learn([]*messages.VolumeRow{on(id)}, nil)
	}
	assert.LessOrEqual(t, len(c.holders.rows), maxKnownVolumes)
	assert.NotNil(t, c.holders.of(maxKnownVolumes))
}

func TestPin_CoversAndChecksAllVolumesOfAHugeFile(t *testing.T) {
	r := newPinRig()
	for id := uint64(1); id <= volumesPerCheck+1; id++ {
		r.volumes[id], r.file.Extents = on(id), append(r.file.Extents, piece(id, 1))
	}
	_, err := r.pin(t.Context())
	require.NoError(t, err)
	delete(r.volumes, volumesPerCheck+1)
	_, err = r.pin(t.Context())
	assert.Equal(t, model.CodeNotFound, model.CodeOf(err))
	assert.Equal(t, volumesPerCheck+1, len(r.pinned()), "the first pin stays, and has each volume once")
}

func TestRewriteRecord_SaysWhetherTheJobShouldRetryOrSkip(t *testing.T) {
	encrypt := keys.Target{Key: &messages.KeyVersion{Id: 10}}
	for name, c := range map[string]struct {
		target               keys.Target
		readErr, writeErr    error
		dropped              bool
		replaced, unreadable bool
		code                 model.Code
	}{
		"encrypted":      {target: encrypt, replaced: true},
		"incompressible": {target: keys.Target{Compress: true}},
		"unreachable":    {target: encrypt, readErr: errNoReply, unreadable: true, code: model.CodeUnavailable},
		"moved":          {target: encrypt, readErr: errNoReply, dropped: true, code: model.CodeConflict},
		"not stored":     {target: encrypt, writeErr: errNoReply, code: model.CodeDeadlineExceeded},
	} {
		onFaultRig(t, name, func(t *testing.T, r *faultRig) {
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				switch m := msg.(type) {
				case *messages.DescribeVolumes:
					return &messages.DescribeVolumesReply{Unchecked: !c.dropped}, nil
				case *messages.RewriteRecord:
					r.hold(m)
					assert.Equal(t, []uint64{6, 10}, []uint64{m.Part, m.Encoding.GetKey()})
					return nil, c.writeErr
				}
				return nil, c.readErr
			}
			f := &messages.FileRecords{First: 5, Extents: []*messages.Extent{nil, r.record(noise()[:5000], nil)}}
			replaced, err := r.RewriteRecord(t.Context(), f, 1, c.target)
			assert.Equal(t, c.replaced, replaced)
			assert.Equal(t, c.unreadable, errors.Is(err, ErrUnreadable))
			assert.Equal(t, c.code, model.CodeOf(err))
		})
	}
}

func TestMoveByRule_ReadsOnlyGrantedBytesAndReplacesOnlyItsVersion(t *testing.T) {
	for _, grants := range []int{4, 10} {
		onFaultRig(t, fmt.Sprint(grants), func(t *testing.T, r *faultRig) {
			content, granted := uneven(10*shrunkMiB), 0
			row := r.store(model.PutRequest{Path: "/a"}, content)
			row.Version, row.ModifiedUnixMs = 7, 1234
			err := r.MoveByRule(t.Context(), &messages.DueMove{Path: "/a", Tier: 2}, func(uint64) (uint64, error) {
				elapse(t.Context(), time.Second)
				assert.Equal(t, granted*shrunkMiB, r.fetched)
				if granted == grants {
					return 0, errNoReply
				}
				granted++
				return shrunkMiB, nil
			})
			if grants < 10 {
				assert.Equal(t, errNoReply, err)
				assert.Same(t, row, r.files["/a"])
				return
			}
			require.NoError(t, err)
			r.expect(t.Context(), "/a", content, 0)
			assert.Equal(t, &messages.Conditions{
				Versions: []uint64{7}, SameContent: true, ByRule: true, Keeps: &messages.Survival{},
			}, r.last.Conditions)
			assert.Equal(t, row.ModifiedUnixMs, r.last.ModifiedUnixMs)
		})
	}
}

func TestRetier_ContinuesAfterAFailedFileAndSaysWhereItStopped(t *testing.T) {
	for _, stopAt := range []string{"", "/c"} {
		onFaultRig(t, cmp.Or(stopAt, "to the end"), func(t *testing.T, r *faultRig) {
			var files []*messages.ListedFile
			for _, path := range []string{"/a", "/b", "/c", "/d"} {
				files = append(files, &messages.ListedFile{Path: path, Row: &messages.FileRow{}})
			}
			pages := map[string]*messages.ListReply{"": {Files: files[:2], Next: "/b"}, "/b": {Files: files[2:]}}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			r.intercept = func(msg messages.Headed) (proto.Message, error) {
				switch m := msg.(type) {
				case *messages.List:
					return pages[m.After], nil
				case *messages.Put:
					switch m.File.Path {
					case "/a":
						return nil, errNoReply
					case stopAt:
						cancel()
					}
				}
				return nil, nil
			}
			out, err := r.Retier(ctx, &model.RetierRequest{Prefix: "/", Tier: 2})
			require.NoError(t, err)
			assert.Equal(t, []model.RetierFailure{{Path: "/a", Err: errNoReply}}, out.Failed)
			assert.Equal(t, stopAt, out.Next)
			assert.EqualValues(t, len(r.files), out.Moved)
			assert.Equal(t, stopAt == "", r.files["/d"] != nil)
		})
	}
}
