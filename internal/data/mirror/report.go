package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

const (
	warningTTL  = time.Hour
	maxWarnings = 3
)

type failure struct {
	at   time.Time
	text string
}

// report logs a failure and raises a warning. A nil error clears the warning of the revision.
func (m *Mirror) report(req Request, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	k := key{req.Tenant, req.Repo, req.Revision}
	delete(m.failures, k)
	// A job that fails because the mirror is stopping says nothing about the upstream.
	if err == nil || m.ctx.Err() != nil {
		return
	}
	m.log.Warn("mirror failed", "tenant", req.Tenant, "repository", req.Repo.String(), "error", err.Error())
	if len(m.failures) == maxWarnings {
		byTime := func(a, b key) int { return m.failures[a].at.Compare(m.failures[b].at) }
		delete(m.failures, slices.MinFunc(slices.Collect(maps.Keys(m.failures)), byTime))
	}
	m.failures[k] = failure{m.env.Now(),
		fmt.Sprintf("%s@%s could not be mirrored: %.300s", req.Repo, req.Revision, messages.FromError(err).Message)}
}

// Warnings returns the node's latest failures.
func (m *Mirror) Warnings() []*messages.Warning {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var texts []string
	for _, f := range m.failures {
		if m.env.Now().Sub(f.at) < warningTTL {
			texts = append(texts, f.text)
		}
	}
	slices.Sort(texts)
	return warning.MirrorFailing.Each(texts...)
}

// authored returns a context whose changes of releases are audited in the name of the client that caused them.
// Their permanent rows count against it.
func (r Request) authored(ctx context.Context) context.Context {
	return messages.WithAuthor(credit.WithOwner(ctx, r.Owner), r.Author)
}

// record audits a step of a fetch in the name of the client that caused it.
func (m *Mirror) record(req Request, commit, step string, err error) {
	a := req.By
	a.At = m.env.Now().UTC()
	a.Kind = api.AuditRoutine
	a.Route = op
	a.Method = ""
	a.Name = cmp.Or(a.Name, "node")
	a.Affected = req.Tenant
	a.Subject = req.Repo.Directory()
	a.Outcome = "done"
	a.Detail = fmt.Sprintf("%s: %s of %s is %s", step, req.Revision, m.settings.Upstream.URL, commit)
	if err != nil {
		a.Outcome = string(model.CodeOf(err))
	}
	m.audit(a)
	m.log.Info("mirror", "step", step, "repository", req.Repo.String(), "commit", commit, "outcome", a.Outcome)
}
