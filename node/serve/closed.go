package serve

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// A node that has had credentials keeps requiring them, unless it has --no-auth. Package config decides that from the
// settings and the data directory. This file records the decision, and adds what only the cluster knows.

// checkRetry is the pause after a failed attempt to ask the cluster for its credentials.
const checkRetry = 250 * time.Millisecond

// prepareAuthentication records that the node has credentials, or else decides whether clients must wait for
// checkCluster. They need not if the node creates a new cluster, or was open at its previous start.
func (s *serving) prepareAuthentication() {
	dir := s.data.Dir
	switch id := dir.Identity(); {
	case s.cfg.Managed(): // keepAuthentication decides
	case s.cfg.HasHadCredentials():
		_ = dir.MarkAuthRequired() // the node must start on a full disk; the task repeats this and reports a failure
	case s.cfg.NoAuth:
	// The first start of a node that does not join creates a cluster, which cannot have credentials yet. WasOpen is
	// false after a recovery or a restore, which may have added some.
	case id.Incarnation == 1 && !id.Joined, dir.WasOpen():
		_ = dir.MarkOpen() // without it, clients wait at the next start
	default:
		// Clients wait until checkCluster closes this channel.
		s.mayOpen = make(chan struct{})
	}
}

// keepAuthentication is the task that completes prepareAuthentication.
func (s *serving) keepAuthentication(ctx context.Context, e env.Env) error {
	reached := func(state <-chan struct{}) bool { return e.Wait(ctx, state) == nil }
	switch {
	case s.cfg.Managed() && !reached(s.certified):
		// The node has stopped before it got its certificate, as when an existing cluster of several nodes rejects
		// --secure. Such a start has served no client, and must not make the node require credentials from now on.
		return nil
	case s.cfg.HasHadCredentials():
		return s.data.Dir.MarkAuthRequired()
	case s.cfg.NoAuth || !reached(s.ready):
		return nil
	}
	return s.checkCluster(ctx, e)
}

// checkCluster restarts an open node with authentication if its cluster has credentials. A restart also ends all
// requests that were admitted without them.
func (s *serving) checkCluster(ctx context.Context, e env.Env) error {
	found, err := s.clusterHasCredentials(ctx)
	for ; err != nil; found, err = s.clusterHasCredentials(ctx) {
		if !e.Sleep(ctx, checkRetry) {
			return nil
		}
	}
	if !found {
		if s.undecided() {
			_ = s.data.Dir.MarkOpen() // without it, clients wait at the next start, too
			close(s.mayOpen)
		}
		return nil
	}
	if err := s.data.Dir.MarkAuthRequired(); err != nil {
		return fmt.Errorf("the cluster has credentials, but this node has no --auth-tokens or root key: %w", err)
	}
	s.log.Warn("the cluster has credentials, so this node restarts with authentication")
	s.startAgain("the cluster has credentials")
	return nil
}

// clusterHasCredentials reports whether the cluster has a token, a key or an issuer. While clients wait, it also counts
// the token files and root keys of other nodes. It does not later, so that a cluster keeps serving while its nodes get
// a token file one by one.
func (s *serving) clusterHasCredentials(ctx context.Context) (bool, error) {
	table, err := s.identity.Refresh(ctx)
	if err != nil {
		return false, err
	}
	if table.HasClients() || !s.undecided() {
		return table.HasClients(), nil
	}
	answer, err := s.client.Ask(ctx, &messages.ListWorkers{})
	list, _ := answer.(*messages.ListWorkersReply)
	// No master has confirmed this list. It may lack a node with credentials, and so cannot justify opening this one.
	if err == nil && list.GetUnchecked() {
		err = model.Errorf(model.CodeNoMaster, "list workers", "no master has answered")
	}
	return slices.ContainsFunc(list.GetWorkers(), func(w *messages.WorkerInfo) bool {
		// A worker reports a digest other than 0 if it authenticates clients. Decommissioned and removed workers do not
		// count.
		return w.GetCapacity().GetTokenFile() != 0 && w.GetRow().GetState() < messages.WorkerState_DECOMMISSIONED
	}), err
}

// undecided reports whether clients wait for checkCluster.
func (s *serving) undecided() bool {
	if s.mayOpen == nil {
		return false
	}
	select {
	case <-s.mayOpen:
		return false
	default:
		return true
	}
}

// checkDecided returns an error while clients wait for checkCluster.
func (s *serving) checkDecided() error {
	if !s.undecided() {
		return nil
	}
	code := model.CodeUnavailable
	reason := "it is asking the master"
	if ok, why := s.isReady(); !ok {
		code = model.CodeNoMaster
		reason = why
	}
	return model.Errorf(code, "authenticate", "this node has no credentials, and serves no client before it knows "+
		"that its cluster has none either (%s); try again, or start it with --auth-tokens or --no-auth", reason)
}

// awaitOpen implements httpapi.Config.AwaitOpen.
// Diagnostic requests pass until the node first has a master, because it cannot decide before, and an operator needs
// them to see why or to run 'tiercel cluster init'.
func (s *serving) awaitOpen(ctx context.Context, diagnostic bool) error {
	if !s.undecided() || (diagnostic && !s.wasReady.Load()) {
		return nil
	}
	s.env.WaitFor(ctx, stepTimeout, s.mayOpen)
	return s.checkDecided()
}
