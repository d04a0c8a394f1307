package runtime

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPayloadClass_HasOneCapacityThatFits(t *testing.T) {
	capacities := map[int]int{}
	for bytes := leastPooledBytes; bytes <= MaxBulkBytes; bytes += 1021 {
		class, capacity := payloadClass(bytes)
		if capacities[class] == 0 {
			capacities[class] = capacity
		}
		released, _ := payloadClass(capacity)
		require.True(t, capacity >= bytes && capacity == capacities[class] && released == class, "%d bytes", bytes)
	}
}
