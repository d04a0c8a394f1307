package serve

import (
	"context"
	"net"
	"os"
	"strings"
	"time"
)

const (
	// startTimeout is how long 'systemctl start' waits for a node to serve. It must return all the same if the node
	// waits for the network, for other nodes or for init, because the caller may start those next.
	startTimeout = 5 * time.Second
	notifyEvery  = 200 * time.Millisecond
)

// notifySystemd reports the state of the node as sd_notify(3) describes, if systemd asks for that. It reports that the
// node is stopping when ctx ends.
func (s *serving) notifySystemd(ctx context.Context) (stop func()) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return func() {}
	}
	running, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	s.env.Go(func() { // not a task: it begins before the node has actors
		defer close(done)
		for began, last := s.env.Now(), ""; running.Err() == nil; {
			if state := systemdState(s.state.Load(), *s.addressNote.Load(), s.env.Now().Sub(began)); state != last {
				last = state
				s.notify(socket, state)
			}
			s.env.Sleep(running, notifyEvery)
		}
		if ctx.Err() != nil { // not for a node that halts: it may start again in this process
			s.notify(socket, "STOPPING=1\nSTATUS=stopping")
		}
	})
	return func() {
		cancel()
		<-done
	}
}

// systemdState returns the message for systemd. note is a problem with the node's address, or "". After startTimeout it
// reports READY even if the node does not serve, and STATUS says why.
func systemdState(r *readiness, note string, age time.Duration) string {
	status := r.reason
	if r.ok {
		status = "serving"
	}
	if note != "" {
		status += "; " + note
	}
	status = "STATUS=" + strings.ReplaceAll(status, "\n", " ")
	if r.ok || age >= startTimeout {
		return "READY=1\n" + status
	}
	return status
}

// notify connects for each message, because systemd may have been restarted.
func (s *serving) notify(socket, state string) {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket})
	if err == nil {
		defer conn.Close()
		_ = conn.SetWriteDeadline(s.env.Now().Add(startTimeout)) // fails only on a closed socket
		_, err = conn.Write([]byte(state))
	}
	if err != nil {
		s.log.Warn("systemd cannot be notified", "error", err)
	}
}
