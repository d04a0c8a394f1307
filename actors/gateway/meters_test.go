package gateway

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
)

func TestMeters_AFailoverCountsOneChangeOfMasterAndOneRetry(t *testing.T) {
	value := func(meter any) float64 {
		var m dto.Metric
		require.NoError(t, meter.(prometheus.Metric).Write(&m))
		return m.GetCounter().GetValue() + m.GetGauge().GetValue()
	}
	r := newWriteRig(t)
	m := r.world.Nodes()[0].Runtime().(runtime.Host).Meters()
	retries, changes := value(m.Retries), value(m.MasterChanges) // all simulated nodes share their meters
	r.world.Run(time.Second)
	r.put("/a")
	r.inject(nobody(1))
	r.world.Run(2 * sweepEvery)
	assert.Zero(t, value(m.HasMaster))
	assert.Equal(t, 1.0, value(m.QueuedWrites))
	r.inject(masterOf(2))
	r.world.Run(3 * sweepEvery)
	assert.Equal(t, retries+1, value(m.Retries))
	assert.Equal(t, changes+1, value(m.MasterChanges))
}
