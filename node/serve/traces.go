package serve

import (
	"context"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/traces"
	"tiercel/internal/version"
)

// lastSpansTimeout is how long a receiver of traces may delay the end of the process.
const lastSpansTimeout = 2 * time.Second

// openTraces sets s.tracer and s.closeTraces if tracing is on.
func (s *serving) openTraces(node model.NodeID) error {
	if s.cfg.Traces.URL == "" {
		return nil
	}
	provider, err := traces.Export(s.cfg.Traces.URL, s.cfg.Traces.Share, string(node), version.Version, s.log)
	if err != nil {
		return err
	}
	s.tracer = provider.Tracer("tiercel")
	s.closeTraces = func() {
		ctx, cancel := s.env.Timeout(context.Background(), lastSpansTimeout)
		defer cancel()
		if err := provider.Shutdown(ctx); err != nil {
			s.log.Warn("the last traces could not be sent", "error", err)
		}
	}
	return nil
}
