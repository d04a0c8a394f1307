package dev

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"tiercel/cluster/model"
)

// The control protocol has one request for each connection: the action, then the quoted name. The response is a
// sentence, with this prefix after an error.
const failed = "error: "

// startWithin limits how long "start" waits. A node is not ready without a quorum, which may need another "start".
const startWithin = 10 * time.Second

func socket(dir string) string { return filepath.Join(dir, "control.sock") }

// Control tells the cluster that runs in dir to "start", "stop" or "kill" a node, and returns the result in words.
func Control(ctx context.Context, dir, action, name string) (string, error) {
	conn, err := net.Dial("unix", socket(dir))
	if err != nil {
		return "", model.Errorf(model.CodeUnavailable, action+" "+name, "no 'tiercel dev' is running in %s; "+
			"pass its --data-dir, or DIR/site-1 or DIR/site-2 for --sites 2 (%w)", dir, err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	fmt.Fprintf(conn, "%s %q\n", action, name)
	response, err := io.ReadAll(conn)
	if reason, ok := strings.CutPrefix(string(response), failed); ok {
		return "", model.Errorf(model.CodeInvalidArgument, action+" "+name, "%s", reason)
	}
	return string(response), err
}

// serveControl answers requests, one at a time, until the listener is closed.
func (c *cluster) serveControl(ctx context.Context) {
	for {
		conn, err := c.control.Accept()
		if err != nil {
			return
		}
		var action, name string
		_ = conn.SetReadDeadline(time.Now().Add(startWithin)) // it fails only on a closed connection
		if _, err := fmt.Fscanf(io.LimitReader(conn, 1024), "%s %q\n", &action, &name); err == nil {
			fmt.Fprint(conn, c.apply(ctx, action, name))
		}
		_ = conn.Close()
	}
}

func (c *cluster) apply(ctx context.Context, action, name string) string {
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == name })
	switch {
	case i < 0:
		return fmt.Sprintf(failed+"there is no such node; the nodes are node-1 to %s", nodeName(len(c.nodes)-1))
	case action == "kill":
		stopNodes(syscall.SIGKILL, c.nodes[i])
	case action == "stop":
		stopNodes(syscall.SIGTERM, c.nodes[i])
	// The remaining action is "start".
	case c.nodes[i].running():
		return name + " is already running"
	default:
		n, err := c.start(i)
		if err == nil {
			c.nodes[i] = n
			err = c.waitReady(ctx, n, startWithin)
		}
		if model.CodeOf(err) == model.CodeDeadlineExceeded {
			return name + " has started, but is not ready yet; it needs a majority of the voters"
		} else if err != nil {
			return failed + err.Error()
		}
		return name + " is ready"
	}
	return fmt.Sprintf("%s is down; 'tiercel dev start %[1]s' starts it again", name)
}

// listen opens the control socket. It returns an error if another cluster runs in the directory.
func (c *cluster) listen() (err error) {
	name := socket(c.opt.Dir)
	// The file alone proves nothing, because a crash leaves it behind.
	if conn, err := net.Dial("unix", name); err == nil {
		_ = conn.Close()
		return model.Errorf(model.CodeConflict, starting, "another 'tiercel dev' is running in %s", c.opt.Dir)
	}
	_ = os.Remove(name) // left behind by a crash, or absent
	// The path of a socket is limited to about 100 bytes. The cluster is usable without it, so this is no error.
	if c.control, err = net.Listen("unix", name); err != nil {
		c.printf("'tiercel dev stop', 'kill' and 'start' will not work; try a shorter --data-dir (%v)", err)
	}
	return nil
}
