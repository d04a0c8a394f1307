package live

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// rejectedStream was ended by a peer of another format before the first message was sent.
type rejectedStream struct{ grpc.ClientStream }

func (rejectedStream) SendMsg(any) error            { return io.EOF }
func (rejectedStream) Header() (metadata.MD, error) { return metadata.Pairs(formatHeader, "1"), nil }

func TestDial_ReportsWhyThePeerHasEndedTheStream(t *testing.T) {
	s := &outStream{stream: rejectedStream{}, link: &link{}, watchdog: time.NewTimer(time.Hour)}
	require.NoError(t, s.SendMsg(nil))
	s.greet(nil)
	assert.ErrorContains(t, s.broken, "upgrade.md")
}
