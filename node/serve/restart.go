package serve

import (
	"errors"
	"net"
	"os"
	"syscall"

	"tiercel/actors/runtime"
)

// StartAgain replaces this process with a new one of the same program, arguments and ports, if err says
// that the node has to start again. Otherwise, or if that fails, it returns err.
func StartAgain(err error) error {
	var halted *haltedError
	if !errors.As(err, &halted) || !errors.Is(err, runtime.ErrStartAgain) {
		return err
	}
	program, failed := os.Executable()
	if failed == nil {
		failed = syscall.Exec(program, append(os.Args[:len(os.Args):len(os.Args)], halted.ports...), os.Environ())
	}
	return errors.Join(err, failed)
}

// samePorts returns the arguments that make the next process reuse the ports that the system picked for this one.
func (s *serving) samePorts() (args []string) {
	if s.listener != nil && portOf(s.cfg.HTTP) == "0" {
		args = append(args, "--http", s.listener.Addr().String())
	}
	if s.s3Listener != nil && portOf(s.cfg.S3) == "0" {
		args = append(args, "--s3", s.s3Listener.Addr().String())
	}
	if host, port, err := net.SplitHostPort(s.cfg.RPC); err == nil && port == "0" && s.node != nil {
		args = append(args, "--rpc", net.JoinHostPort(host, portOf(s.node.Address())))
	}
	return args
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // empty after an error
	return port
}
