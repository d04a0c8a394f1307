package gateway

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
	"tiercel/messages/messagetest"
)

func TestSizeAtMost_HoldsWithEveryFieldAtItsLargest(t *testing.T) {
	for kept := range 64 {
		c, put, text := &messages.Command{}, &messages.PutFile{}, strings.Repeat("x", 20_000)
		messagetest.Fill(c.ProtoReflect(), text, math.MaxUint64, 0)
		messagetest.Fill(put.ProtoReflect(), text, math.MaxUint64, 3)
		c.Kind = &messages.Command_PutFile{PutFile: put}
		for bit, drop := range []func(){
			func() { put.Extents = put.Extents[:1] }, func() { put.File.Meta = nil },
			func() { put.File.Conditions = nil }, func() { put.File.LinkStamp = nil },
			func() { put.File.Part, put.File.Lock, put.Shares, put.FoundFor = nil, nil, nil, nil },
			func() { put.File.Encryption = nil },
		} {
			if kept>>bit&1 == 0 {
				drop()
			}
		}
		require.GreaterOrEqual(t, messages.SizeAtMost(c), proto.Size(c), "optional fields %06b", kept)
	}
}
