package procs

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

const threadNamespace = "/proc/thread-self/ns/net"

// onThread runs fn on a thread that is discarded afterwards, so fn may change its namespace.
func onThread(fn func() error) error {
	done := make(chan error)
	go func() {
		// Never unlocked: Go terminates a thread whose goroutine exits while it is locked.
		runtime.LockOSThread()
		done <- fn()
	}()
	return <-done
}

// newNamespace creates a network namespace without a name. It ends with the file and its last process.
func newNamespace() (ns *os.File, err error) {
	err = onThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("create a network namespace (run as root, or under 'unshare -r'): %w", err)
		}
		ns, err = os.Open(threadNamespace)
		return err
	})
	return ns, err
}

func inNamespace(ns *os.File, fn func() error) error {
	return onThread(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}
		return fn()
	})
}

// openTap creates a TAP device in the thread's namespace. With offload, one frame carries up to 64 KiB of TCP segments.
func openTap(name string, offload bool) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	// With IFF_VNET_HDR each frame has a header that describes its pending segmentation and checksum, which offload
	// needs.
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	if err == nil && offload {
		err = unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("create the TAP device %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}
