package serve

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/links"
	"tiercel/internal/trust/audit"
	"tiercel/messages"
	"tiercel/node/config"
)

const auditService = "audit"

// openAudit opens the audit log, and starts its writer and the delivery to a URL.
func (s *serving) openAudit() {
	sec := &s.secrets
	sec.audit = audit.Open(s.cfg.DataDir, string(s.data.Dir.Identity().NodeID), s.log)
	sec.audit.Required = s.requiredByOperator
	sec.watches.Go(func() { sec.audit.Run(sec.base, time.Now) })
	if to := s.cfg.Audit; to.Collector != "" && to.Collector != config.Stdout {
		sec.watches.Go(func() { sec.audit.Deliver(sec.base, audit.ToURL(to.Collector, to.AuthFile)) })
	}
}

// printAudit starts the delivery to stdout. It follows the ready line, which scripts expect first.
func (s *serving) printAudit(stdout io.Writer) {
	if s.cfg.Audit.Collector == config.Stdout {
		s.secrets.watches.Go(func() { s.secrets.audit.Deliver(s.secrets.base, audit.ToWriter(stdout)) })
	}
}

// refusedS3 counts and audits a request that failed authentication or authorization.
func (s *serving) refusedS3(who *model.Principal, a httpapi.Action) {
	reason := model.CodeUnauthenticated
	if who != nil && a.Outcome == "AccessDenied" {
		reason = model.CodePermissionDenied
	}
	s.http.CountRefusal(reason)
	s.secrets.audit.Refuse(backend.By(a, who, time.Now()))
}

func (s *serving) auditS3(who *model.Principal, a httpapi.Action) {
	s.secrets.audit.Write(backend.By(a, who, time.Now()))
}

// auditLink records what a link that this node drives does in its own cluster.
func (s *serving) auditLink(call *messages.LinkCall, answer *messages.LinkAnswer) {
	by := httpapi.Action{At: time.Now().UTC(), Name: "node", Route: "link"}
	links.Audit{By: by, Write: s.secrets.audit.Write, Watched: s.watched}.Call(call, answer, nil)
}

// watched implements backend.Watched. Until a node has read the rules, it records all access to the tenants that it
// has watched before.
func (s *serving) watched(tenant, path string, tree bool) model.Actions {
	if table := s.identity.Last(); table != nil {
		return table.Watched(tenant, path, tree)
	}
	if s.secrets.audit.HasData(tenant) {
		return model.FileActions
	}
	return 0
}

// requiredByOperator reports whether a rule of the operator may cover a data record.
func (s *serving) requiredByOperator(a *api.AuditRecord) bool {
	table := s.identity.Last()
	return table == nil || slices.ContainsFunc(table.WatchedBy(a.Affected, true, a.Subject, true).Names(),
		func(action string) bool { return strings.Contains(a.Access, action) })
}

// searchAudit implements backend.AuditSearch. Without a list of the nodes it searches this one.
func (s *serving) searchAudit(ctx context.Context, q backend.AuditQuery) (api.AuditPage, error) {
	listing, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	status, unlisted := s.client.Cluster(listing)
	nodes, removed := []string{string(s.data.Dir.Identity().NodeID)}, 0
	for i, w := range status.GetWorkers() {
		if w.State == messages.WorkerState_LEFT {
			removed++
		} else {
			nodes = append(nodes, status.WorkerNodes[i])
		}
	}
	slices.Sort(nodes)
	call := func(ctx context.Context, node string, request []byte) ([]byte, error) {
		return s.client.CallNode(ctx, model.NodeID(node), auditService, request)
	}
	page, err := s.secrets.audit.Search(ctx, q, slices.Compact(nodes), call)
	page.Removed = removed
	if unlisted != nil {
		page.Unreachable = append(page.Unreachable, "all other nodes")
	}
	return page, err
}

// serveAudit answers the search of another node.
func (s *serving) serveAudit(ctx context.Context, _ model.NodeID, request []byte) ([]byte, error) {
	return s.secrets.audit.Serve(ctx, request)
}
