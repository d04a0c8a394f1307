package localnode

import (
	"context"
	"crypto/rand"
	"io"
	"net"
	"os"
	"runtime"
	"time"

	"tiercel/internal/env"
)

const (
	socketPrefix = "@tiercel-" // an abstract socket, which has no file
	fetchTimeout = 30 * time.Second
)

// Listen keeps the token out of the file, so that a copy of the disk lacks it. Serve hands it out instead. Listen must
// precede Publish, and has no effect on other systems than Linux.
func (n *Node) Listen() (err error) {
	if runtime.GOOS == "linux" {
		n.Socket = rand.Text()
		n.listener, err = net.ListenUnix("unix", &net.UnixAddr{Name: socketPrefix + n.Socket})
	}
	return err
}

// Serve sends the token to root and to this process's user, until ctx ends.
func (n *Node) Serve(ctx context.Context, _ env.Env) error {
	// A deadline interrupts Accept, and leaves the socket open for a restart of the task.
	err := n.listener.SetDeadline(time.Time{})
	// AfterFunc is called now, and only its stop function is deferred. A deadline in the past takes effect immediately.
	defer context.AfterFunc(ctx, func() { _ = n.listener.SetDeadline(time.Unix(1, 0)) })()
	for err == nil {
		var conn *net.UnixConn
		if conn, err = n.listener.AcceptUnix(); err == nil {
			// An abstract socket has no permissions, so any user can connect. Others get an empty response, which
			// fetchToken reports as ErrPermission.
			if uid := peerUser(conn); uid == 0 || uid == os.Geteuid() {
				_, _ = io.WriteString(conn, n.Token) // it fits the buffer, and fails only if the client has left
			}
			err = conn.Close()
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (n *Node) fetchToken() error {
	// An abstract socket disappears with its process, so a failure means that the node has stopped.
	conn, err := net.Dial("unix", socketPrefix+n.Socket)
	if err != nil {
		return ErrStopped
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(fetchTimeout)) // it fails only after Close
	token, err := io.ReadAll(io.LimitReader(conn, maxFileBytes))
	if err == nil && len(token) == 0 {
		return os.ErrPermission
	}
	n.Token = string(token)
	return err
}
