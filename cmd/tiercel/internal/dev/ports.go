package dev

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"tiercel/cluster/model"
)

// ports of one node, kept in ports.yaml.
type ports struct {
	HTTP int `yaml:"http"`
	RPC  int `yaml:"rpc"`
	S3   int `yaml:"s3"`
}

// standard has the default ports of 'tiercel server' and of its clients.
var standard = ports{HTTP: 8880, RPC: 8892, S3: 8890}

// choosePorts returns the ports of at least n nodes. The first node gets those of preferred that are free. Other ports
// are those of the previous run if they are free. An RPC port never changes, because the cluster's log has it.
func choosePorts(dir string, n int, preferred ports) ([]ports, error) {
	name := filepath.Join(dir, "ports.yaml")
	var known []ports
	text, err := os.ReadFile(name)
	if err == nil {
		err = yaml.Unmarshal(text, &known)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, model.Errorf(model.CodeInvalidArgument, starting,
			"%s cannot be read; remove it, or choose another directory with --data-dir: %w", name, err)
	}
	known = append(known, make([]ports, max(0, n-len(known)))...)
	for i := range known {
		p := &known[i]
		// Each port is the first free one of: the preferred port (only for the first node), the port of the previous
		// run, and 0, for which the system picks one.
		for port, first := range map[*int]int{&p.HTTP: preferred.HTTP, &p.RPC: preferred.RPC, &p.S3: preferred.S3} {
			// The node has run before, and the other nodes know it by this port. It is kept even if it is taken.
			if port == &p.RPC && *port != 0 {
				continue
			}
			if i > 0 {
				first = *port
			}
			var l net.Listener
			for _, try := range []int{first, *port, 0} {
				if l, err = net.Listen("tcp", address(try)); err == nil {
					break
				}
			}
			if err != nil {
				return nil, model.Errorf(model.CodeUnavailable, starting, "no free port: %w", err)
			}
			defer func() { _ = l.Close() }() // held until all ports are chosen
			*port = l.Addr().(*net.TCPAddr).Port
		}
	}
	if text, err = yaml.Marshal(known); err == nil {
		err = os.WriteFile(name, text, 0o644)
	}
	return known, err
}

func address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
