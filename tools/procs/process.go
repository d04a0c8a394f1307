package procs

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Process is one run of a server program. A nil Process has never started.
type Process struct {
	cmd     *exec.Cmd
	address string        // from the ready line
	ready   chan struct{} // closed by the ready line
	done    chan struct{} // closed when the process has exited

	lastReady atomic.Pointer[time.Time] // when the newest ready line was read
}

// Launch starts cmd, and watches its standard output for the line "ready http=HOST:PORT".
func Launch(cmd *exec.Cmd) (*Process, error) {
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, ready: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(p.done)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			rest, ok := strings.CutPrefix(lines.Text(), "ready http=")
			// A process can print several ready lines (see wasStartingAt). Only the first closes the channel.
			if ok && p.lastReady.Swap(new(time.Now())) == nil {
				p.address, _, _ = strings.Cut(rest, " ")
				close(p.ready)
			}
		}
		// The scanner stops at an overlong line. Drain the pipe, so that the process never blocks on it.
		_, _ = io.Copy(io.Discard, out)
		_ = cmd.Wait() // its status is in ProcessState
	}()
	return p, nil
}

// WaitReady waits for the ready line and returns its HTTP address.
func (p *Process) WaitReady(within time.Duration) (string, error) {
	select {
	case <-p.ready:
		return p.address, nil
	case <-p.done:
		return "", errors.New("exited before it was ready")
	case <-time.After(within):
		return "", fmt.Errorf("was not ready within %v", within)
	}
}

// wasStartingAt reports whether the process was starting at a past moment. It waits for the next ready line to find
// out, because a node that takes a new Raft id starts again within its process, and prints a second one.
func (p *Process) wasStartingAt(moment time.Time) bool {
	readyLater := func() bool { return p.lastReady.Load() != nil && p.lastReady.Load().After(moment) }
	Until(Timeout, func() bool { return readyLater() || !p.Running() })
	// A process that has never become ready was starting all the time.
	return readyLater() || p.lastReady.Load() == nil
}

// PID returns the process id, or 0 for a nil Process.
func (p *Process) PID() int {
	if p == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// Running reports whether the process has started and not yet exited.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() {
	p.signal(syscall.SIGKILL)
	p.wait(time.Minute)
}

// Stop sends SIGTERM. It returns an error unless the process exits in time with status 0.
func (p *Process) Stop(within time.Duration) error {
	p.signal(syscall.SIGTERM)
	if !p.wait(within) {
		p.Kill()
		return fmt.Errorf("did not exit within %v after SIGTERM", within)
	}
	// Stopping a process that never started succeeds. One that had already exited is judged by its status too.
	if p != nil && !p.cmd.ProcessState.Success() {
		return fmt.Errorf("exited with %v", p.cmd.ProcessState)
	}
	return nil
}

func (p *Process) signal(s syscall.Signal) {
	if p.Running() {
		_ = p.cmd.Process.Signal(s) // it may exit at this moment
	}
}

// wait reports whether the process has exited in time.
func (p *Process) wait(within time.Duration) bool {
	if !p.Running() {
		return true
	}
	select {
	case <-p.done:
		return true
	case <-time.After(within):
		return false
	}
}
