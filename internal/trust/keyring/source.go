package keyring

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/internal/trust/tokens"
)

const commandTimeout = 20 * time.Second

// Source is where a node reads its keyring.
type Source struct {
	File, Command string   // at most one is set
	DataDir       string   // must contain neither File nor Secrets
	Disks         []string // like DataDir
	Secrets       []string // the paths of the node's other secrets; empty ones are ignored
	NeedsDefault  bool     // the node has secrets that only the default key can wrap
}

// Read returns the keys of the file or the command, or none.
func (s Source) Read(ctx context.Context, e env.Env) (ring Ring, err error) {
	switch {
	case s.File != "":
		if ring, err = readFile(s.File); err != nil {
			err = fmt.Errorf("keyring %s: %w", s.File, err)
		}
	case s.Command != "":
		ctx, cancel := e.Timeout(ctx, commandTimeout)
		defer cancel()
		if ring, err = Run(ctx, s.Command); err != nil {
			err = fmt.Errorf("keyring-command: %w", err)
		}
	}
	if err == nil && len(ring) > 0 {
		err = s.checkProtects(ring)
	}
	if err != nil {
		return nil, err
	}
	return ring, nil
}

// checkProtects returns an error if a data disk would hold a secret in clear despite the keyring.
func (s Source) checkProtects(ring Ring) error {
	if s.NeedsDefault && ring.Newest(model.DefaultKeyName).Number == 0 {
		return errors.New("the keyring has no default key, which protects the secrets in the data directory; " +
			"add it with 'tiercel security keyring create FILE'")
	}
	for _, path := range append([]string{s.File}, s.Secrets...) {
		for _, dir := range append([]string{s.DataDir}, s.Disks...) {
			rel, err := filepath.Rel(realPath(dir), realPath(path))
			// A local relative path is inside dir. "." also results if neither exists, because realPath then returns ""
			// for both.
			if path != "" && err == nil && rel != "." && filepath.IsLocal(rel) {
				return fmt.Errorf("%s is in the data directory %s, so that disk alone would give access to "+
					"encrypted content; move it elsewhere", path, dir)
			}
		}
	}
	return nil
}

func readFile(path string) (Ring, error) {
	switch info, err := os.Stat(path); {
	case errors.Is(err, os.ErrNotExist):
		return nil, errors.New("there is no such file; copy the cluster's keyring there, or create its first one " +
			"with 'tiercel security keyring create'")
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > MaxBytes:
		return nil, fmt.Errorf("it is not a regular file of at most %d bytes", MaxBytes)
	// OthersAccess tolerates a file of root that this process's group may read, as Kubernetes mounts secrets.
	case tokens.OthersAccess(info) != 0:
		return nil, fmt.Errorf("others on this machine have access to it (%#o); chmod 600 it", info.Mode().Perm())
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
