package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"tiercel/httpapi/api"
	"tiercel/internal/trust/keyring"
	"tiercel/internal/trust/tokens"
	"tiercel/node/config"
	"tiercel/node/watch"
)

const (
	keyCommandTimeout = 20 * time.Second
	keyCommandEvery   = time.Minute
	followKeysEvery   = time.Second
)

// readKeyring returns the keys that the settings name, or none.
func readKeyring(ctx context.Context, cfg config.Server) (ring keyring.Ring, err error) {
	switch {
	case cfg.Keyring != "":
		if ring, err = readKeyringFile(cfg.Keyring, cfg.DataDir); err != nil {
			err = fmt.Errorf("keyring %s: %w", cfg.Keyring, err)
		}
	case cfg.KeyringCommand != "":
		ctx, cancel := context.WithTimeout(ctx, keyCommandTimeout)
		defer cancel()
		if ring, err = keyring.Run(ctx, cfg.KeyringCommand); err != nil {
			err = fmt.Errorf("keyring-command: %w", err)
		}
	}
	return ring, err
}

func readKeyringFile(path, dataDir string) (keyring.Ring, error) {
	switch info, err := os.Stat(path); {
	case errors.Is(err, os.ErrNotExist):
		return nil, errors.New("there is no such file; copy the cluster's keyring there, or create its first one " +
			"with 'tiercel keyring create'")
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > keyring.MaxBytes:
		return nil, fmt.Errorf("it is not a regular file of at most %d bytes", keyring.MaxBytes)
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
	return keyring.Parse(text)
}

// realPath returns an absolute path without symbolic links, or "" if there is no such file.
func realPath(path string) string {
	path, _ = filepath.Abs(path)
	path, _ = filepath.EvalSymlinks(path)
	return path
}

// openKeyring reads the keyring, and reads it again when its file changes and on SIGHUP.
func (s *serving) openKeyring() (err error) {
	sec := &s.secrets
	reload := func() (string, error) { return sec.keys.Reload() }
	if path := s.cfg.Keyring; path != "" {
		s.watch(watch.Files(path), "keyring", path, reload)
	} else if s.cfg.KeyringCommand != "" {
		s.watch(watch.Files(), "keyring", "--keyring-command", reload)
	}
	sec.keys, err = keyring.Open(func() (keyring.Ring, error) { return readKeyring(sec.base, s.cfg) })
	return err
}

// followKeys keeps the active versions current, and repeats the keyring's command.
func (s *serving) followKeys() {
	sec := &s.secrets
	sec.watches.Go(func() {
		for ok := true; ok; ok = sleep(sec.base, followKeysEvery) {
			_ = sec.keys.Follow(sec.base) // it fails while there is no master
		}
	})
	sec.watches.Go(func() {
		for s.cfg.KeyringCommand != "" && sleep(sec.base, keyCommandEvery) {
			if changes, err := sec.keys.Reload(); changes != "" || err != nil {
				s.readAgain("keyring", "--keyring-command", changes, err)
			}
		}
	})
}

// Rewrite implements httpapi.Node.
func (s *serving) Rewrite(ctx context.Context, cursor string) (step api.RewriteStep, err error) {
	if cursor == "" {
		if err := s.secrets.keys.ActivateAll(ctx); err != nil {
			return step, err
		}
	}
	done, err := s.client.Rewrite(ctx, cursor)
	step = api.RewriteStep{
		Records: done.Records, ContentBytes: done.ContentBytes, ReadBytes: done.ReadBytes, NextCursor: done.Next,
		Skipped: []api.SkippedFile{},
	}
	for _, f := range done.Unreadable {
		step.Skipped = append(step.Skipped, api.SkippedFile{Tenant: f.Tenant, Path: f.Path, Reason: f.Err.Error()})
	}
	if err == nil && done.Next == "" {
		err = cmp.Or(s.sealer.Rewrap(ctx), s.secrets.keys.RetireUnused(ctx))
	}
	return step, err
}
