package links

import (
	"context"
	"slices"
	"sync/atomic"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/trust/audit"
	"tiercel/messages"
)

// end is one cluster of a link, as its driver calls it. It checks the form of every answer.
type end struct {
	site    Site
	ref     *messages.LinkRef
	cluster string
	last    atomic.Pointer[messages.LinkPage] // row and site of a recent answer
}

// ends returns both ends of a link that this cluster drives. own is valid even with an error.
func (s *Service) ends(row *messages.LinkRow) (own, peer *end, err error) {
	ref := refOf(row)
	site, err := s.cfg.Dial(row.Dial)
	remote := func(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error) {
		answer, err := site(ctx, call)
		if e := messages.FromError(err); e != nil {
			if e.Details[model.DetailReason] == "no_link" {
				e.Message = "it does not have this link any more; remove the link here, too, and add it again"
			}
			e.Message = "the other cluster: " + e.Message
			return nil, e.Err("link")
		}
		return answer, nil
	}
	// Scope.Founder is the cluster in which the link was added, and so the one that drives it.
	return &end{site: s.answerDriver, ref: ref, cluster: row.Scope.Founder}, &end{
		site: remote, ref: ref, cluster: row.Peer,
	}, err
}

// answerDriver is answer for the calls that a driver makes to its own cluster. For the audit log, it names the node as
// the author of offers, and of merged terms that have no other author.
func (s *Service) answerDriver(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error) {
	if m := call.GetChange(); m.GetOffer() != nil || (m.GetMerge() != nil && messages.AuthorOf(ctx) == nil) {
		ctx = audit.WithAuthor(ctx, api.AuditRecord{
			Name: "node", Route: "link", Affected: call.Ref.GetTenant(), Detail: "link " + call.Ref.GetName(),
		})
	}
	answer, err := s.answer(ctx, call)
	if err == nil && s.cfg.Audit != nil {
		s.cfg.Audit(call, answer)
	}
	return answer, err
}

func refOf(row *messages.LinkRow) *messages.LinkRef {
	return &messages.LinkRef{Name: row.Scope.Name, Id: row.Scope.Id, Tenant: row.Scope.Tenant}
}

func errMalformed() error {
	return model.Errorf(model.CodeUnavailable, "link",
		"the answer is not one of the linked cluster; check the link's endpoints")
}

func (e *end) call(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	call.Ref = e.ref
	return e.site(ctx, call)
}

func (e *end) query(ctx context.Context, q *messages.LinkQuery) (*messages.LinkPage, error) {
	answer, err := e.call(ctx, &messages.LinkCall{Kind: &messages.LinkCall_Query{Query: q}})
	if err != nil {
		return nil, err
	}
	page := answer.GetPage()
	row := page.GetLink()
	// The page may come from another cluster, and callers use these fields without checking for nil.
	if page.GetSite().GetCluster() != e.cluster || row.GetScope() == nil || row.Report == nil ||
		row.Terms.GetRole() == nil || row.Terms.Settings == nil ||
		(q.Of == messages.LinkQuery_PATHS && len(page.Entries) != len(q.Paths)) ||
		(q.Of == messages.LinkQuery_QUEUE && slices.ContainsFunc(page.Entries, func(e *messages.LinkEntry) bool {
			return e.Pending == nil
		})) {
		return nil, errMalformed()
	}
	e.last.Store(&messages.LinkPage{Link: row, Site: page.Site})
	return page, nil
}

func (e *end) change(ctx context.Context, change *messages.ChangeLink) error {
	_, err := e.call(ctx, &messages.LinkCall{Kind: &messages.LinkCall_Change{Change: change}})
	return err
}

func (e *end) merge(ctx context.Context, terms *messages.LinkTerms) error {
	return e.change(ctx, &messages.ChangeLink{Kind: &messages.ChangeLink_Merge{Merge: terms}})
}

func (e *end) report(ctx context.Context, report *messages.LinkReport) error {
	return e.change(ctx, &messages.ChangeLink{Kind: &messages.ChangeLink_Report{Report: report}})
}

// complete repeats a change for as long as its only verdict is LINK_BUSY, and returns the verdicts.
func (s *session) complete(ctx context.Context, e *end, change *messages.ChangeLink) ([]byte, error) {
	return s.repeat(ctx, e, &messages.LinkCall{Kind: &messages.LinkCall_Change{Change: change}})
}

// repeat is complete for any call.
func (s *session) repeat(ctx context.Context, e *end, call *messages.LinkCall) ([]byte, error) {
	for {
		answer, err := e.call(ctx, &messages.LinkCall{Kind: call.Kind})
		if err != nil || !slices.Equal(answer.Verdicts, busy) {
			return answer.GetVerdicts(), err
		}
		s.cfg.Env.Sleep(ctx, pollEvery)
	}
}

// offer returns the receiver's messages.LinkVerdict for each entry. It does not offer withheld ones.
func (l *sender) offer(ctx context.Context, entries []*messages.LinkEntry) ([]byte, error) {
	// A withheld entry has only its path, because a policy of the sender denies reading it. The receiver would take it
	// for an entry without a file.
	offered := slices.DeleteFunc(slices.Clone(entries), (*messages.LinkEntry).GetWithheld)
	offer := &messages.ChangeLink{Kind: &messages.ChangeLink_Offer{Offer: &messages.LinkEntries{Entries: offered}}}
	verdicts, err := l.complete(ctx, l.to, offer)
	if err != nil {
		return nil, err
	}
	if len(verdicts) != len(offered) {
		return nil, errMalformed()
	}
	for i, e := range entries {
		if e.GetWithheld() {
			verdicts = slices.Insert(verdicts, i, byte(messages.LinkVerdict_LINK_WITHHELD))
		}
	}
	return verdicts, nil
}

func (e *end) fetch(ctx context.Context, pieces []*messages.LinkPiece) ([]*messages.LinkPiece, error) {
	return e.exchange(ctx, len(pieces),
		&messages.LinkCall{Kind: &messages.LinkCall_Fetch{Fetch: &messages.LinkPieces{Pieces: pieces}}})
}

func (e *end) store(ctx context.Context, pieces []*messages.LinkPiece) ([]*messages.LinkPiece, error) {
	return e.exchange(ctx, len(pieces),
		&messages.LinkCall{Kind: &messages.LinkCall_Store{Store: &messages.LinkPieces{Pieces: pieces}}})
}

func (e *end) exchange(ctx context.Context, pieces int, call *messages.LinkCall) ([]*messages.LinkPiece, error) {
	answer, err := e.call(ctx, call)
	if err == nil && len(answer.Pieces) != pieces {
		err = errMalformed()
	}
	return answer.GetPieces(), err
}
