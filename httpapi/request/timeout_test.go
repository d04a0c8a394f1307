package request

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSharedTimeout_GivesEachRequestItsWholeTimeAndLittleMore(t *testing.T) {
	var shared SharedTimeout
	deadlines, began := map[time.Time]bool{}, time.Now()
	for i := range 100 {
		now := began.Add(time.Duration(i) * 100 * time.Millisecond)
		deadline, _ := shared.after(t.Context(), now, 32*time.Second).Deadline()
		assert.WithinRange(t, deadline, now.Add(32*time.Second), now.Add(33*time.Second))
		deadlines[deadline] = true
	}
	assert.Len(t, deadlines, 10)
}
