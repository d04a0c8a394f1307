package keyring

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"tiercel/internal/env"
	"tiercel/internal/trust/tokens"
)

const commandTimeout = 20 * time.Second

// Source is where a node reads its keyring.
type Source struct {
	File, Command string // at most one is set
	DataDir       string // must not contain File
}

// Read returns the keys of the file or the command, or none.
func (s Source) Read(ctx context.Context, e env.Env) (ring Ring, err error) {
	switch {
	case s.File != "":
		if ring, err = readFile(s.File, s.DataDir); err != nil {
			err = fmt.Errorf("keyring %s: %w", s.File, err)
		}
	case s.Command != "":
		ctx, cancel := e.Timeout(ctx, commandTimeout)
		defer cancel()
		if ring, err = Run(ctx, s.Command); err != nil {
			err = fmt.Errorf("keyring-command: %w", err)
		}
	}
	return ring, err
}

func readFile(path, dataDir string) (Ring, error) {
	switch info, err := os.Stat(path); {
	case errors.Is(err, os.ErrNotExist):
		return nil, errors.New("there is no such file; copy the cluster's keyring there, or create its first one " +
			"with 'tiercel keyring create'")
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > MaxBytes:
		return nil, fmt.Errorf("it is not a regular file of at most %d bytes", MaxBytes)
	case tokens.OthersAccess(info) != 0:
		return nil, fmt.Errorf("others on this machine have access to it (%#o); chmod 600 it", info.Mode().Perm())
	}
	if rel, err := filepath.Rel(realPath(dataDir), realPath(path)); err == nil && filepath.IsLocal(rel) {
		return nil, errors.New("it is in the data directory, next to the content that it protects; move it elsewhere")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(text)
}

// realPath returns an absolute path without symbolic links, or "" if there is no such file.
func realPath(path string) string {
	path, _ = filepath.Abs(path)
	path, _ = filepath.EvalSymlinks(path)
	return path
}
