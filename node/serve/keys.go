package serve

import (
	"cmp"
	"context"
	"time"

	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/internal/trust/keyring"
	"tiercel/node/config"
	"tiercel/node/watch"
)

const keyCommandEvery = time.Minute

func keyringSource(cfg config.Server) keyring.Source {
	return keyring.Source{File: cfg.Keyring, Command: cfg.KeyringCommand, DataDir: cfg.DataDir}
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
	sec.keys, err = keyring.Open(s.env, func() (keyring.Ring, error) {
		return keyringSource(s.cfg).Read(s.base, s.env)
	})
	return err
}

// repeatKeyCommand reloads the keyring from its command until ctx ends.
func (s *serving) repeatKeyCommand(ctx context.Context, e env.Env) error {
	for e.Sleep(ctx, keyCommandEvery) {
		if changes, err := s.secrets.keys.Reload(); changes != "" || err != nil {
			s.readAgain("keyring", "--keyring-command", changes, err)
		}
	}
	return nil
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
