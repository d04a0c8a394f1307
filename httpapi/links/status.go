package links

import (
	"context"
	"time"

	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// The modes of a link.
const (
	oneWay = "one_way"
	twoWay = "two_way"
)

// Describe returns the JSON form of a link.
func Describe(s *messages.LinkStatus) api.Link {
	row := s.Link
	role := row.Terms.GetRole()
	settings := row.Terms.GetSettings()
	l := api.Link{
		Name: row.Scope.Name, State: s.State, Role: s.Role, Peer: row.Peer, Mode: oneWay,
		Tenant: row.Scope.Tenant, Prefixes: row.Scope.Prefixes,
		Endpoints: append([]string{}, row.Dial.GetEndpoints()...), TokenName: row.Dial.GetTokenName(),
		Limit: int64(settings.GetBytesPerSecond()), Paused: settings.GetPaused(),
		Switching: role.GetSwitching(), Comparing: s.Comparing,
		LagSeconds: float64(s.LagMs) / 1000, CompleteUntil: render.OptionalTimestamp(s.CompleteUntilUnixMs),
		Backlog: newLinkAmount(s.Backlog), Held: int64(s.Held), Conflicts: int64(s.Conflicts),
		Copy:     api.LinkCopy{DoneBytes: int64(s.CopyDoneBytes), TotalBytes: int64(s.CopyTotalBytes)},
		Promoted: role.GetPromoted(), PromotedUntil: render.OptionalTimestamp(role.GetPromotedUntilUnixMs()),
	}
	if row.Scope.TwoWay {
		l.Mode = twoWay
	}
	if s.Error != "" {
		l.Error = &s.Error
	}
	if s.CopyEtaMs != 0 {
		l.Copy.ETASeconds = new(float64(s.CopyEtaMs) / 1000)
	}
	// A walk compares all linked paths. The first walk of a new link, or after a recovery, does the initial copy. It is
	// shown as a comparison only if one has ever been requested.
	if w := row.Report.GetWalk(); w != nil && (!w.First || w.Compares > 0) {
		l.Comparison = &api.LinkComparison{
			StartedAt: render.OptionalTimestamp(w.StartedUnixMs), EndedAt: render.OptionalTimestamp(w.EndedUnixMs),
			Checked: int64(w.CheckedFiles), Differences: int64(w.Differences), OnlyInTarget: int64(w.OnlyInTarget),
		}
	}
	return l
}

func newLinkAmount(b *messages.LinkBacklog) api.LinkAmount {
	return api.LinkAmount{Files: int64(b.GetFiles()), Bytes: int64(b.GetBytes())}
}

// linksTimeout is how long status and metrics wait for the links.
const linksTimeout = time.Second

// knownLinks returns the links, or none if no master answers soon.
func knownLinks(s *request.Env) []*messages.LinkStatus {
	if s.Config.Links == nil {
		return nil
	}
	if ready, _ := s.Gateway.Ready(); !ready {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.Base, linksTimeout)
	defer cancel()
	all, _ := s.Config.Links.List(ctx) // the status reports a missing master by itself
	return all
}

// Warn adds the links that need attention to a status that a master has just answered. It returns all links.
func Warn(s *request.Env, a *api.ClusterStatus) []*messages.LinkStatus {
	// Unchecked means that the status was answered without a master. Listing the links would then only time out.
	if a.Unchecked || a.State == "no_master" {
		return nil
	}
	links := knownLinks(s)
	for _, l := range links {
		add := func(kind warning.Kind, format string, detail any) {
			render.AddWarnings(a, kind.With("LINK", l.Link.Scope.Name).Newf(format, l.Link.Scope.Name, detail))
		}
		if l.Error != "" {
			add(warning.LinkDisconnected,
				"the link %s is disconnected (%s); see 'tiercel link show %[1]s'", l.Error)
		}
		if l.Error != "" && l.Link.Terms.GetRole().GetSwitching() {
			add(warning.LinkSwitchStuck,
				"the link %s refuses writes below %v, because a switch cannot end; "+
					"'tiercel link promote %[1]s' ends it", l.Link.Scope.Prefixes)
		}
		if l.Link.Terms.GetSettings().GetPaused() {
			add(warning.LinkPaused,
				"the link %s is paused, with %d changes waiting; 'tiercel link resume %[1]s' continues it",
				l.Backlog.GetFiles())
		}
		if l.Held > 0 {
			add(warning.LinkFilesHeld,
				"the link %s cannot send %d of its files; run 'tiercel link files %[1]s' in both clusters", l.Held)
		}
		if l.Conflicts > 0 {
			add(warning.LinkConflicts,
				"the link %s has conflicts (%d); run 'tiercel link files %[1]s' in both clusters", l.Conflicts)
		}
		if a.State == "healthy" && (l.Error != "" || l.Held > 0) {
			a.State = "degraded"
		}
	}
	return links
}
