package serve

import (
	"context"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/links"
	"tiercel/internal/env"
	"tiercel/internal/trust/audit"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
	"tiercel/node/config"
)

func (s *serving) openAudit() {
	s.secrets.audit = audit.Open(s.env, s.cfg.DataDir, string(s.data.Dir.Identity().NodeID), s.log)
	s.secrets.audit.Required = s.requiredByOperator
	s.secrets.audit.SetAllowance(s.cfg.Audit.AllowanceBytes)
}

func (s *serving) collectAudit(ctx context.Context, e env.Env) error {
	return s.secrets.audit.Collect(ctx, e, s.client)
}

// deliverAudit sends the audit log to the collector until ctx ends.
func (s *serving) deliverAudit(ctx context.Context, e env.Env) error {
	// ToWriter gets the node's Env and not the task's, so that a blocked stdout cannot delay the shutdown.
	if to := s.cfg.Audit; to.Collector != config.Stdout {
		s.secrets.audit.Deliver(ctx, audit.ToURL(to.Collector, to.AuthFile))
	} else if e.Wait(ctx, s.printedReady) == nil { // scripts expect the ready line first
		s.secrets.audit.Deliver(ctx, audit.ToWriter(s.env, s.stdout))
	}
	return nil
}

// refusedS3 counts and audits a request that failed authentication or authorization.
func (s *serving) refusedS3(who *model.Principal, a httpapi.Action) {
	reason := model.CodeUnauthenticated
	// Outcome is the S3 error code. AccessDenied for an unknown caller still counts as a failed authentication.
	if who != nil && a.Outcome == "AccessDenied" {
		reason = model.CodePermissionDenied
	}
	s.http.CountRefusal(reason)
	s.secrets.audit.Refuse(backend.By(a, who, s.env.Now()))
}

func (s *serving) auditS3(who *model.Principal, a httpapi.Action) {
	s.secrets.audit.Write(backend.By(a, who, s.env.Now()))
}

// admitS3 is called before an audited action. It returns overloaded if the audit log could not keep its record.
func (s *serving) admitS3(who *model.Principal, a httpapi.Action) error {
	return s.secrets.audit.Admit(backend.By(a, who, s.env.Now()))
}

// withS3Author returns a context whose changes of the catalog are recorded in the name of the caller.
func (s *serving) withS3Author(ctx context.Context, who *model.Principal, a httpapi.Action) context.Context {
	return audit.WithAuthor(ctx, backend.By(a, who, s.env.Now()))
}

// auditLink records what a link that this node drives does in its own cluster.
func (s *serving) auditLink(call *messages.LinkCall, answer *messages.LinkAnswer) {
	// No request and no credential is behind these changes, so the node itself is named as the caller.
	by := httpapi.Action{At: s.env.Now().UTC(), Name: "node", Route: "link"}
	links.Audit{By: by, Write: s.secrets.audit.Write, Watched: s.watched}.Call(call, answer, nil)
}

// watched implements backend.Watched. Until a node has read the rules, it records all access to the tenants that it
// has watched before.
func (s *serving) watched(tenant, path string, tree bool) model.Actions {
	if table := s.identity.Last(); table != nil {
		return table.Watched(tenant, path, tree)
	}
	// The rules are in the cluster's access table. Without it, only the node's own audit log shows whether a rule may
	// apply: it has records of data access to this tenant, or by the operator.
	if s.secrets.audit.HasData(tenant) {
		return model.FileActions
	}
	return 0
}

// watchedPrefixes implements httpapi.Config.WatchedPrefixes.
func (s *serving) watchedPrefixes() (all []permit.Prefix) {
	if table := s.identity.Last(); table != nil {
		table.EachWatched(func(tenant, prefix string) {
			all = append(all, permit.Prefix{Tenant: tenant, Path: prefix})
		})
	}
	return all
}

// requiredByOperator reports whether a rule of the operator may cover a data record.
// Before the node has read the rules, it assumes so, which gives the record the longer retention.
func (s *serving) requiredByOperator(a *api.AuditRecord) bool {
	table := s.identity.Last()
	// The first true selects the operator's rules, and not the tenant's. The second also counts rules below the path,
	// because the record may be about a directory. Affected is the tenant, and Access lists the recorded actions.
	return table == nil || slices.ContainsFunc(table.WatchedBy(a.Affected, true, a.Subject, true).Names(),
		func(action string) bool { return strings.Contains(a.Access, action) })
}

// searchAudit implements backend.AuditSearch.
func (s *serving) searchAudit(ctx context.Context, q api.AuditQuery) (api.AuditPage, error) {
	return s.secrets.audit.SearchCluster(ctx, s.client, q)
}

// serveAudit answers the search of another node.
func (s *serving) serveAudit(ctx context.Context, _ model.NodeID, request []byte) ([]byte, error) {
	return s.secrets.audit.Serve(ctx, request)
}
