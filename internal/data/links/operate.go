package links

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// peerTimeout bounds the wait for the other cluster in requests that must work without it.
const peerTimeout = 2 * time.Second

// Plan checks a new link without changing anything, and returns how much of this cluster it would copy.
func (s *Service) Plan(ctx context.Context, asked *messages.LinkRow) (*messages.LinkBacklog, error) {
	row, err := s.prepare(ctx, asked)
	if err != nil {
		return nil, err
	}
	others, err := s.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, other := range others {
		scope := other.Link.Scope
		if scope.Name == row.Scope.Name && sameLink(other.Link, row) {
			continue // Add accepts it again
		}
		if scope.Name == row.Scope.Name || link.Overlap(scope, row.Scope) {
			return nil,
				conflict(
					"the other cluster answers, but the link %s has this name or covers some of these files already",
					scope.Name)
		}
	}
	return s.measure(ctx, row.Scope)
}

// prepare returns the row of a new link, with the ids of the link and of both clusters.
func (s *Service) prepare(ctx context.Context, asked *messages.LinkRow) (*messages.LinkRow, error) {
	row := proto.CloneOf(asked)
	names := &messages.LinkQuery{Of: messages.LinkQuery_NAMES}
	row.Scope.Prefixes = link.Directories(row.Scope.Prefixes)
	// The id must not be 0, which in a LinkRef means that no id is given.
	row.Scope.Id = s.cfg.Env.Random() | 1
	if err := link.CheckScope(row.Scope); err != nil {
		return nil, err
	}
	own, err := s.cfg.Cluster.ReadLink(ctx, nil, names, false)
	if err != nil {
		return nil, err
	}
	row.Scope.Founder = own.Site.Cluster
	if row.Peer, err = s.identify(ctx, row); err == nil && row.Peer == own.Site.Cluster {
		return nil, invalid("the endpoints are those of this cluster, or of one that was restored from its backup")
	}
	return row, err
}

// identify returns the id of the cluster at the endpoints of a link.
func (s *Service) identify(ctx context.Context, row *messages.LinkRow) (string, error) {
	if n := len(row.Dial.GetEndpoints()); n == 0 || n > link.MaxEndpoints {
		return "", invalid("a link needs 1 to %d endpoints: URLs of nodes of the other cluster", link.MaxEndpoints)
	}
	_, peer, err := s.ends(row)
	if err != nil {
		return "", err
	}
	answer, err := peer.call(ctx,
		&messages.LinkCall{Kind: &messages.LinkCall_Query{Query: &messages.LinkQuery{Of: messages.LinkQuery_NAMES}}})
	cluster := answer.GetPage().GetSite().GetCluster()
	if err == nil && cluster == "" {
		err = errMalformed()
	}
	// Only a new link needs the licence. Redial calls this for an existing one.
	if isNew := row.Peer == ""; err == nil && isNew && !answer.Page.Licensed {
		err = model.Errorf(model.CodeLicenseDenied, "link",
			"the other cluster needs the enterprise licence, too; see 'tiercel license show' there")
	}
	return cluster, err
}

// Add creates a link in both clusters. asked has name, tenant, prefixes and mode in its scope, the dial, and may have a
// bandwidth limit in its terms. Adding the same link again changes nothing, except that it completes an Add that was
// interrupted.
func (s *Service) Add(ctx context.Context, asked *messages.LinkRow) (*messages.LinkStatus, error) {
	row, err := s.prepare(ctx, asked)
	if err != nil {
		return nil, err
	}
	page, err := s.named(ctx, row.Scope.Name)
	if err == nil && sameLink(page.Link, row) {
		// The link is complete if the other cluster has added it, or has answered a heartbeat. Otherwise the earlier
		// Add may have stopped half way, and is repeated with the id that it has stored.
		if row = page.Link; row.Dial == nil || row.Report.Peer != nil {
			return s.Status(ctx, row.Scope.Name)
		}
	}
	own, peer, err := s.ends(row)
	if err == nil {
		err = own.change(ctx, &messages.ChangeLink{Kind: &messages.ChangeLink_Create{Create: row}})
	}
	if err != nil {
		return nil, err
	}
	// The other cluster gets no Dial. Only the cluster that has one drives the link.
	other := &messages.LinkRow{Scope: row.Scope, Terms: row.Terms, Peer: row.Scope.Founder}
	if err := peer.change(ctx, &messages.ChangeLink{Kind: &messages.ChangeLink_Create{Create: other}}); err != nil {
		_ = own.change(env.ForCleanup(ctx), removal()) // if it stays, it shows as disconnected
		return nil, err
	}
	return s.Status(ctx, row.Scope.Name)
}

// sameLink reports whether adding asked would only repeat the existing link old. A new one-way link makes this cluster
// its source, so one in which this cluster takes no writes is a different link.
func sameLink(old, asked *messages.LinkRow) bool {
	a := old.Scope
	b := asked.Scope
	return old.Peer == asked.Peer && a.Tenant == b.Tenant && a.TwoWay == b.TwoWay &&
		slices.Equal(a.Prefixes, b.Prefixes) && link.Writable(old)
}

func removal() *messages.ChangeLink {
	return &messages.ChangeLink{Kind: &messages.ChangeLink_Remove{Remove: true}}
}

// Remove ends a link. All files stay, and become writable. It reports whether the other cluster has removed its end,
// too: only the cluster that drives the link can ask it to.
func (s *Service) Remove(ctx context.Context, name string) (both bool, err error) {
	page, err := s.named(ctx, name)
	if err == nil {
		err = s.ownEnd(page.Link).change(ctx, removal())
	}
	if err != nil || page.Link.Dial == nil {
		return false, err
	}
	there := s.withPeer(ctx, page.Link, func(ctx context.Context, peer *end) error {
		return peer.change(ctx, removal())
	})
	return there == nil || model.CodeOf(there) == model.CodeNotFound, nil
}

func (s *Service) ownEnd(row *messages.LinkRow) *end { return &end{site: s.answer, ref: refOf(row)} }

// named reads a link of this cluster by its name.
func (s *Service) named(ctx context.Context, name string) (*messages.LinkPage, error) {
	return s.cfg.Cluster.ReadLink(ctx, &messages.LinkRef{Name: name}, nil, false)
}

// withPeer calls the other cluster of a link that this one drives, for a short time.
func (s *Service) withPeer(ctx context.Context, row *messages.LinkRow, use func(context.Context, *end) error) error {
	_, peer, err := s.ends(row)
	if err != nil {
		return err
	}
	ctx, cancel := s.cfg.Env.Timeout(ctx, peerTimeout)
	defer cancel()
	return use(ctx, peer)
}

// Status describes a link. The cluster that drives it asks the other one now; the other one has the driver's last
// report, which is about a second old.
func (s *Service) Status(ctx context.Context, name string) (*messages.LinkStatus, error) {
	page, err := s.named(ctx, name)
	if err != nil {
		return nil, err
	}
	row := proto.CloneOf(page.Link)
	// If a link that has worked is known to be interrupted, report that error and do not wait for the peer again.
	if row.Dial != nil && (row.Report.Error == "" || row.Report.Peer == nil) {
		err := s.withPeer(ctx, row, func(ctx context.Context, peer *end) error {
			there, err := peer.query(ctx, &messages.LinkQuery{})
			if err == nil {
				row.Report.Peer = there.Site
				row.Report.Error = ""
			}
			return err
		})
		if err != nil {
			row.Report.Error = reason(err)
		}
	}
	return link.Status(row, page.Site), nil
}

// List describes all links by name, from the last reports. It does not wait for other clusters.
func (s *Service) List(ctx context.Context) (all []*messages.LinkStatus, err error) {
	names, err := s.cfg.Cluster.ReadLink(ctx, nil, &messages.LinkQuery{Of: messages.LinkQuery_NAMES}, false)
	for _, name := range names.GetNames() {
		switch page, err := s.named(ctx, name); {
		case err == nil:
			all = append(all, link.Status(page.Link, page.Site))
		case model.CodeOf(err) != model.CodeNotFound:
			return nil, err
		}
	}
	return all, err
}

// Configure changes the settings of a link: it pauses, resumes or limits it, or asks for a comparison by raising
// Compares. The other cluster gets them with the next heartbeat.
func (s *Service) Configure(
	ctx context.Context, name string, edit func(*messages.LinkSettings),
) (*messages.LinkStatus, error) {
	page, err := s.named(ctx, name)
	if err != nil {
		return nil, err
	}
	settings := link.Edited(page.Link.Terms.Settings, edit)
	if err := s.ownEnd(page.Link).merge(ctx, &messages.LinkTerms{Settings: settings}); err != nil {
		return nil, err
	}
	return s.Status(ctx, name)
}

// Redial changes the endpoints or the token of a link, if the same cluster answers with them.
func (s *Service) Redial(ctx context.Context, name string, edit func(*messages.LinkDial)) error {
	page, err := s.named(ctx, name)
	if err != nil {
		return err
	}
	row := proto.CloneOf(page.Link)
	if row.Dial == nil {
		return conflict("the other cluster connects to this one; change endpoints and token there")
	}
	edit(row.Dial)
	switch cluster, err := s.identify(ctx, row); {
	case err != nil:
		return err
	case cluster != row.Peer:
		return conflict("the endpoints belong to the cluster %s, and the link is with %s; "+
			"for a new cluster, remove the link and add it again", cluster, row.Peer)
	}
	return s.ownEnd(row).change(ctx, &messages.ChangeLink{Kind: &messages.ChangeLink_Dial{Dial: row.Dial}})
}

// Switch begins to reverse a healthy one-way link, from either cluster. The source stops taking writes and sends what
// is left; then the target becomes the source. Promote in either cluster ends a switch that cannot complete.
func (s *Service) Switch(ctx context.Context, name string) (*messages.LinkStatus, error) {
	status, err := s.freshStatus(ctx, name)
	switch {
	case err != nil || status.State == link.StateSwitching:
		return status, err
	case status.Role == link.RolePeer:
		return nil, errTwoWay()
	case !slices.Contains([]string{link.StateInSync, link.StateSyncing, link.StateComparing}, status.State):
		return nil, conflict("the link is %s, so a switch could not complete; if the source is lost, "+
			"run 'tiercel link promote %s' in the target", status.State, name)
	}
	role := status.Link.Terms.Role
	role = &messages.LinkRole{Epoch: role.Epoch + 1, Source: role.Source, Switching: true}
	if err := s.ownEnd(status.Link).merge(ctx, &messages.LinkTerms{Role: role}); err != nil {
		return nil, err
	}
	// Nothing may fail from here on: a client that repeats the request would switch back.
	status.Link.Terms.Role = role
	status.State = link.StateSwitching
	return status, nil
}

// freshStatus is Status after a contact that is newer than the call. The cluster that does not drive the link waits for
// the next report.
func (s *Service) freshStatus(ctx context.Context, name string) (*messages.LinkStatus, error) {
	status, err := s.Status(ctx, name)
	if err != nil || status.Link.Dial != nil || status.Error != "" {
		return status, err
	}
	before := status.Link.Report.AtUnixMs
	until := s.cfg.Env.Now().Add(link.ReportEvery + peerTimeout)
	for s.cfg.Env.Now().Before(until) && s.cfg.Env.Sleep(ctx, pollEvery) {
		if status, err = s.Status(ctx, name); err != nil || status.Link.Report.AtUnixMs != before {
			return status, err
		}
	}
	status.State = link.StateDisconnected
	return status, nil
}

func errTwoWay() error { return conflict("both clusters of a two-way link take writes already") }

// promotionEpochs is how far a promotion raises the epoch: above any switch that this cluster has missed. A switch
// raises it by two, when it begins and when it hands over.
const promotionEpochs = 3

// Promote makes this cluster the source immediately, without involving the other cluster. In the answer,
// CompleteUntilUnixMs is the moment up to which it has all changes of the old source.
func (s *Service) Promote(ctx context.Context, name string) (*messages.LinkStatus, error) {
	page, err := s.named(ctx, name)
	if err != nil {
		return nil, err
	}
	row := proto.CloneOf(page.Link)
	if row.Scope.TwoWay {
		return nil, errTwoWay()
	}
	// A cluster that takes writes is the source already, so a repeated Promote changes nothing.
	if before := link.Status(page.Link, page.Site); !link.Writable(row) {
		row.Terms.Role = &messages.LinkRole{Epoch: row.Terms.Role.Epoch + promotionEpochs, Source: page.Site.Cluster}
		if before.Role == link.RoleTarget { // otherwise it ends a switch
			row.Terms.Role.Promoted = true
			row.Terms.Role.PromotedUntilUnixMs = before.CompleteUntilUnixMs
		}
		if err := s.ownEnd(row).merge(ctx, row.Terms); err != nil {
			return nil, err
		}
	}
	status := link.Status(row, page.Site)
	if row.Terms.Role.Promoted {
		status.CompleteUntilUnixMs = row.Terms.Role.PromotedUntilUnixMs
	}
	return status, nil
}
