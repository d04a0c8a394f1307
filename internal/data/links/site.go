package links

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Serve answers a call of another cluster. The caller must have checked that it may act for call.Ref.Tenant.
//
// Without the id of a link, the other cluster learns only this cluster's id. It can never make this cluster connect
// anywhere.
func (s *Service) Serve(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error) {
	ref := call.GetRef()
	change := call.GetChange()
	switch create := change.GetCreate(); {
	case model.CheckTenant(ref.GetTenant()) != nil || ref.Id == 0 ||
		proto.Size(call.GetQuery()) > model.MaxCommandBytes:
		return nil, invalid("the call names no link, or is too large")
	// A peer may not set endpoints. It may create only a link that it has added itself, for the call's tenant.
	case change.GetDial() != nil,
		create != nil &&
			(create.Dial != nil || create.Scope.GetTenant() != ref.Tenant || create.Scope.Founder != create.Peer):
		return nil, model.Errorf(model.CodePermissionDenied, "link", "another cluster may not ask for this change")
	}
	answer, err := s.answer(ctx, call)
	if page := answer.GetPage(); page != nil && page.Link == nil {
		answer.Page = &messages.LinkPage{Site: page.Site, Licensed: page.Licensed} // without the names of other links
	} else if page != nil {
		answer.Page = s.pageForPeer(ctx, page)
	}
	return answer, err
}

// answer is the Site of this cluster.
func (s *Service) answer(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error) {
	var err error
	answer := &messages.LinkAnswer{}
	switch k := call.Kind.(type) {
	case *messages.LinkCall_Query:
		answer.Page, err = s.query(ctx, call.Ref, k.Query)
	case *messages.LinkCall_Change:
		answer.Verdicts, err = s.change(ctx, call.Ref, k.Change)
	case *messages.LinkCall_Fetch:
		if err = checkPieces(call.Ref, k.Fetch.GetPieces()...); err == nil {
			answer.Pieces, err = s.read(ctx, call.Ref, k.Fetch.GetPieces(), false)
		}
	case *messages.LinkCall_Store:
		if err = checkPieces(call.Ref, k.Store.GetPieces()...); err == nil {
			answer.Pieces, err = s.store(ctx, call.Ref, k.Store.GetPieces())
		}
	case *messages.LinkCall_Begin:
		if err = checkPieces(call.Ref, &messages.LinkPiece{Entry: k.Begin}); err == nil {
			answer.Offset, err = s.begin(ctx, call.Ref, k.Begin)
		}
	case *messages.LinkCall_Finish:
		if err = checkPieces(call.Ref, &messages.LinkPiece{Entry: k.Finish}); err == nil {
			err = s.finish(ctx, call.Ref, k.Finish)
		}
		if errors.Is(err, errHashing) {
			answer.Verdicts = busy
			err = nil
		}
	default:
		err = invalid("this node does not know the call; upgrade it")
	}
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// change applies a change to this cluster's end of a link, and returns the verdicts on an offer.
func (s *Service) change(ctx context.Context, ref *messages.LinkRef, sent *messages.ChangeLink) ([]byte, error) {
	change, err := s.importedChange(ctx, ref, sent)
	if err != nil {
		return nil, err
	}
	if err := s.dropSuspended(ctx, change); err != nil {
		return nil, err
	}
	withheld, err := s.withhold(ctx, ref, change.GetOffer())
	if errors.Is(err, errHashing) {
		return busy, nil
	}
	if err != nil {
		return nil, err
	}
	result, err := s.changeInSteps(ctx, change)
	if err != nil {
		return nil, err
	}
	verdicts := slices.Clone(result.GetVerdicts())
	// The catalog does not remove a link in the middle of an activation. Remove does not repeat its call on LINK_BUSY,
	// so the verdict becomes an error.
	if _, removes := change.Kind.(*messages.ChangeLink_Remove); removes && slices.Equal(verdicts, busy) {
		return nil, model.Errorf(model.CodeOverloaded, "remove link",
			"a release of the link is being activated; no further one begins for five minutes, so try again")
	}
	// An offered release could share files of this cluster, but needs their SHA-256 first. After some were hashed, the
	// driver repeats the offer.
	if s.hashReusable(ctx, ref.Tenant, change.GetOffer().GetEntries(), verdicts) {
		return busy, nil
	}
	// The catalog has judged only the remaining entries. Put the other verdicts back at their positions in the offer.
	for _, w := range withheld {
		verdicts = slices.Insert(verdicts, min(w.position, len(verdicts)), byte(w.verdict))
	}
	return verdicts, nil
}

// rejection is the verdict on an entry of an offer that does not reach the catalog.
type rejection struct {
	position int
	verdict  messages.LinkVerdict
}

// withhold removes entries from an offer, which may be nil: those that a policy denies, whose lock would be dropped, or
// that contradict their listing. It returns them in ascending order. The other records get the link's rights.
func (s *Service) withhold(
	ctx context.Context, ref *messages.LinkRef, offer *messages.LinkEntries,
) (withheld []rejection, _ error) {
	if offer == nil {
		return nil, nil
	}
	policies, err := s.denials(ctx, ref)
	if err != nil {
		return nil, err
	}
	locks := s.lockCheck(ref)
	for i, e := range offer.Entries {
		unlisted, err := s.checkMirrored(ctx, ref, e, len(offer.Entries) == 1)
		if err != nil {
			return nil, err
		}
		denied, err := s.isDenied(ctx, ref, policies, e)
		if err != nil {
			return nil, err
		}
		switch drops, err := locks.drops(ctx, e); {
		case err != nil:
			return nil, err
		case denied:
			withheld = append(withheld, rejection{i, messages.LinkVerdict_LINK_DENIED})
		case unlisted:
			withheld = append(withheld, rejection{i, messages.LinkVerdict_LINK_BOUND})
		case drops:
			withheld = append(withheld, rejection{i, messages.LinkVerdict_LINK_NO_LOCK})
		case e.GetRelease() != nil:
			// This tells the catalog where a Deny keeps the link from deleting, which limits what the record may undo.
			e.Undeletable = policies.undeletable(e)
		}
	}
	for _, w := range slices.Backward(withheld) {
		offer.Entries = slices.Delete(offer.Entries, w.position, w.position+1)
	}
	return withheld, nil
}

// checkPieces refuses pieces that are not within a stamped file of the link, or too many.
func checkPieces(ref *messages.LinkRef, pieces ...*messages.LinkPiece) error {
	pathBytes := 0
	for i, p := range pieces {
		row := p.GetEntry().GetRow()
		pathBytes += len(p.GetEntry().GetPath())
		if i >= maxPieces || pathBytes > model.MaxCommandBytes ||
			row == nil || row.Tier < 1 || row.Tier > uint32(len(model.Tiers)) ||
			!link.ValidStamp(p.Entry.Stamp, ref.Id) ||
			p.Offset > row.SizeBytes || p.Length > row.SizeBytes-p.Offset || (p.Part && p.Length == 0) {
			return invalid("piece %d of the call is not valid", i)
		}
	}
	return nil
}

// A call makes steps of an activation for about this long, so that it ends before it times out.
const stepsFor = 2 * time.Second

// changeInSteps applies a change. If the catalog's budget does not cover all entries, it sends the rest again.
func (s *Service) changeInSteps(ctx context.Context, change *messages.ChangeLink) (*messages.CommandResult, error) {
	var verdicts []byte
	for began := s.cfg.Env.Now(); ; {
		result, err := s.cfg.Cluster.ChangeLink(ctx, change)
		if err != nil {
			return nil, err
		}
		// Id is the number of entries at the end that the catalog has not reached. Unfinished means that an activation
		// needs further steps. These are made here until stepsFor has passed, and then the driver repeats its call.
		left := int(result.GetId())
		unfinished := result.GetUnfinished() != ""
		if unfinished && s.cfg.Env.Now().Sub(began) < stepsFor {
			left = max(left, 1)
		} else if verdicts = append(verdicts, result.GetVerdicts()...); unfinished || left == 0 {
			return &messages.CommandResult{Version: result.GetVersion(), Verdicts: verdicts}, nil
		}
		change = proto.CloneOf(change)
		if rest := cmp.Or(change.GetOffer(), change.GetEnqueue()); rest != nil {
			rest.Entries = rest.Entries[len(rest.Entries)-left:]
		} else if rest := change.GetAck(); rest != nil {
			rest.Acks = rest.Acks[len(rest.Acks)-left:]
		}
	}
}
