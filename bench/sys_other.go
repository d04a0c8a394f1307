//go:build !linux

package main

import (
	"errors"
	"os"
	"time"
)

// cpu is known on Linux only.
func (p *process) cpu() (time.Duration, error) {
	return 0, errors.New("the processor time of another process is known on Linux only")
}

// datasync makes contents and size durable.
func datasync(f *os.File) error { return f.Sync() }

func deviceWrites(string) (int64, error) { return 0, errors.ErrUnsupported }

func evict(string) error { return errors.ErrUnsupported }
