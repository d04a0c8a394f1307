package serve

import (
	"context"
	"fmt"

	"tiercel/actors/task"
	"tiercel/internal/env"
	"tiercel/node/collector"
)

// tasks returns the background tasks of this node. docs/operations/monitor.md lists them.
func (s *serving) tasks() []task.Task {
	sec := &s.secrets
	// A task waits until its After is closed; identity.Changed is closed when the node first has the access table. The
	// node exits if a Vital task keeps failing, because it could miss the removal of a node or the withdrawal of a CA.
	tasks := []task.Task{
		{Name: "access-table", Run: s.identity.Run, After: s.ready, Vital: sec.managed != nil},
		{Name: "address", Run: s.watchAddress},
		{Name: "audit", Run: sec.audit.Run},
		{Name: "audit-effects", Run: s.collectAudit, After: s.ready},
		{Name: "authentication", Run: s.keepAuthentication},
		{Name: "change-feeds", Run: s.changes.Run},
		{Name: "download-pacing", Run: s.http.Pace},
		{Name: "file-warnings", Run: s.watchFileWarnings},
		{Name: "key-versions", Run: sec.keys.Run, After: s.printedReady},
		{Name: "mirror", Run: s.runMirror},
		{Name: "receive-windows", Run: s.windows.Run},
		{Name: "replay", Run: s.replayer.Run, After: s.printedReady},
		{Name: "revocations", Run: s.http.Recheck},
		{Name: "sealing-keys", Run: s.sealer.Run, After: s.identity.Changed()},
		{Name: "webhooks", Run: s.webhooks.Run, After: s.printedReady},
	}
	addIf := func(needed bool, t task.Task) {
		if needed {
			tasks = append(tasks, t)
		}
	}
	addIf(s.cfg.Audit.Collector != "", task.Task{Name: "audit-delivery", Run: s.deliverAudit})
	addIf(len(s.cfg.Buckets) > 0, task.Task{Name: "buckets", Run: s.createBuckets, After: s.ready})
	addIf(sec.managed != nil, task.Task{Name: "certificate", Run: s.renewCertificate})
	addIf(collector.Adjustable(), task.Task{Name: "garbage-collector", Run: s.tuneCollector})
	addIf(s.cfg.Authenticates(), task.Task{Name: "issuers", Run: s.issuers.Run})
	addIf(s.cfg.KeyringCommand != "", task.Task{Name: "keyring-command", Run: s.repeatKeyCommand})
	addIf(s.cfg.License != "", task.Task{Name: "license", Run: s.offerLicense, After: s.printedReady})
	addIf(sec.local != nil && sec.local.Socket != "", task.Task{Name: "local-token", Run: sec.local.Serve})
	addIf(s.removals != nil, task.Task{Name: "removed-nodes", Run: s.removals.Run, Vital: true})
	return append(tasks, sec.reloads...)
}

func (s *serving) offerLicense(ctx context.Context, e env.Env) error {
	s.licence.Offer(ctx, e, s.client, s.log)
	return nil
}

func (s *serving) tuneCollector(ctx context.Context, e env.Env) error {
	collector.Tune(ctx, e, uint64(s.memory.floor))
	return nil
}

func (s *serving) runMirror(ctx context.Context, _ env.Env) error { return s.mirror.Run(ctx) }

// logPanic reports the panic of a goroutine that belongs to no task.
func (s *serving) logPanic(p *env.Panic) {
	s.log.Error("goroutine panicked", "reason", fmt.Sprint(p.Value), "stack", string(p.Stack))
}
