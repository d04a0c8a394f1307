package discovery

import (
	"net/http"
	"sync"
	"time"
)

// backoffTransport slows down requests to a service that is down: the providers retry failed requests without delay.
type backoffTransport struct {
	finder *Finder
	base   http.RoundTripper

	mu       sync.Mutex
	pause    time.Duration // before the next request
	loggedAt time.Time     // when the outage was last logged
}

// Bounds of the pause, and how often its cause is logged.
const (
	minPause    = 250 * time.Millisecond
	maxPause    = 5 * time.Second
	logInterval = time.Minute
)

// RoundTrip implements http.RoundTripper.
func (p *backoffTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	p.mu.Lock()
	pause := p.pause
	p.mu.Unlock()
	if pause > 0 {
		select {
		case <-r.Context().Done():
			return nil, r.Context().Err()
		case <-p.finder.stop:
		case <-time.After(pause):
		}
	}
	resp, err := p.base.RoundTrip(r)
	switch {
	case err != nil:
		p.failed(err.Error())
	case resp.StatusCode >= 500, resp.StatusCode == http.StatusUnauthorized, resp.StatusCode == http.StatusForbidden,
		resp.StatusCode == http.StatusTooManyRequests:
		p.failed(r.Method + " " + r.URL.Path + ": " + resp.Status)
	default:
		p.finder.reached.Store(true)
		p.mu.Lock()
		p.pause, p.loggedAt = 0, time.Time{}
		p.mu.Unlock()
	}
	return resp, err
}

func (p *backoffTransport) failed(why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pause = min(max(2*p.pause, minPause), maxPause)
	if now := time.Now(); now.Sub(p.loggedAt) >= logInterval {
		p.loggedAt = now
		p.finder.cfg.Log.Warn("discovery does not answer; nodes that know each other keep working, new nodes wait",
			"why", why)
	}
}
