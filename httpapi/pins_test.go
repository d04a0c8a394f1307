package httpapi

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// pinWorld has the file /one in one extent, and /three and /other in three. Each extent has 1 MiB.
func pinWorld(t *testing.T) *world {
	w := inMemory(t, Config{})
	w.gw.extentBytes = request.PieceBytes
	w.stored("/one", pattern(request.PieceBytes))
	w.stored("/three", pattern(3*request.PieceBytes))
	w.stored("/other", pattern(3*request.PieceBytes))
	return w
}

// wantPins waits for the end of all responses, and checks that n pins were made and released.
func (w *world) wantPins(n int) {
	w.t.Helper()
	require.Eventually(w.t, func() bool { return w.server.env.InFlight.Load() == 0 }, longEnough, time.Millisecond)
	assert.EqualValues(w.t, n, w.gw.pins.Load(), "pins made")
	assert.EqualValues(w.t, n, w.gw.unpins.Load(), "pins released")
}

func TestDownload_PinsOnlyIfItNeedsSeveralReads(t *testing.T) {
	for name, c := range map[string]struct {
		path           string
		headers        []string
		pins, renewals int
	}{
		"one piece":       {"/one", nil, 0, 0},
		"one small range": {"/three", []string{"Range: bytes=10-19"}, 0, 0},
		"three pieces":    {"/three", nil, 1, 2},
		"two ranges":      {"/three", []string{"Range: bytes=0-499999,2100000-2999999"}, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := pinWorld(t)
			w.gw.onRead = func(*messages.Extent, uint64, uint64) error {
				assert.EqualValues(t, c.pins, w.gw.pins.Load()-w.gw.unpins.Load(), "pins during a read")
				return nil
			}
			require.NoError(t, w.get(c.path, c.headers...).err)
			w.wantPins(c.pins)
			assert.EqualValues(t, c.renewals, w.gw.renewals.Load())
		})
	}
}

func TestDownload_ReleasesItsPinAfterAFailedRead(t *testing.T) {
	for name, read := range map[string]func(*world){
		"get":   func(w *world) { w.get("/three") },
		"batch": func(w *world) { w.readBatch(`{"paths":["/three"]}`) },
	} {
		for _, failsAt := range []uint64{0, 2 * request.PieceBytes} {
			t.Run(name, func(t *testing.T) {
				w := pinWorld(t)
				w.gw.onRead = func(e *messages.Extent, _, _ uint64) error {
					if e.Offset == failsAt {
						return model.Errorf(model.CodeCorrupt, "read", "the piece is lost")
					}
					return nil
				}
				read(w)
				w.wantPins(1)
				assert.Zero(t, w.gw.open.Load(), "the read-ahead continues")
			})
		}
	}
}

func TestDownload_PinsAgainIfItsFirstPinCameTooLate(t *testing.T) {
	w := pinWorld(t)
	w.gw.latePins.Store(1)
	r := w.get("/three")
	require.NoError(t, r.err)
	assert.Len(t, r.body, 3*request.PieceBytes)
	w.wantPins(1)
}

func TestBatchRead_PinsEachLargeFileWhileItIsSent(t *testing.T) {
	w := pinWorld(t)
	w.stored("/small", pattern(10))
	require.NoError(t, w.readBatch(`{"paths":["/three","/small","/other"]}`).err)
	w.wantPins(2)
}

func TestBatchRead_ReleasesThePinOfAVersionThatIsGone(t *testing.T) {
	w := pinWorld(t)
	var replaced atomic.Bool
	w.gw.onRead = func(*messages.Extent, uint64, uint64) error {
		if replaced.Swap(true) {
			return nil
		}
		w.stored("/three", pattern(2*request.PieceBytes))
		return model.Errorf(model.CodeNotFound, "read", "the volume is dropped")
	}
	require.NoError(t, w.readBatch(`{"paths":["/three"]}`).err)
	w.wantPins(2)
}
