package httpapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// Links is what httpapi needs for links between clusters. Package actors/links describes the methods.
type Links interface {
	Plan(ctx context.Context, asked *messages.LinkRow) (*messages.LinkBacklog, error)
	Add(ctx context.Context, asked *messages.LinkRow) (*messages.LinkStatus, error)
	Remove(ctx context.Context, name string) (both bool, err error)
	Status(ctx context.Context, name string) (*messages.LinkStatus, error)
	List(ctx context.Context) ([]*messages.LinkStatus, error)
	Configure(ctx context.Context, name string, edit func(*messages.LinkSettings)) (*messages.LinkStatus, error)
	Redial(ctx context.Context, name string, edit func(*messages.LinkDial)) error
	Switch(ctx context.Context, name string) (*messages.LinkStatus, error)
	Promote(ctx context.Context, name string) (*messages.LinkStatus, error)
	Held(ctx context.Context, name, after string, limit uint32) (*messages.LinkPage, error)
	Conflicts(ctx context.Context, name, after string, limit uint32) (*messages.ListReply, error)
	Serve(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error)
}

// linkRequest is an operator's request about links.
type linkRequest struct {
	*call
	links Links
	name  string // empty if the route has none
}

// onLinks makes the handler of a route about links.
func onLinks(serve func(linkRequest, context.Context) error) func(*call) error {
	return func(c *call) error {
		name, named := c.ctx.UserValue("name").(string)
		switch {
		case c.s.cfg.Links == nil:
			return noRoute(c)
		case named && model.CheckTenant(name) != nil:
			return badTarget("%q is not the name of a link; 'tiercel link ls' lists them", clip(name))
		}
		ctx, cancel := c.context(c.s.cfg.RequestTimeout)
		defer cancel()
		return asLinkConfigError(serve(linkRequest{c, c.s.cfg.Links, name}, ctx))
	}
}

// asLinkConfigError turns the errors that a link's token or endpoints cause into invalid_argument. With their own
// codes, a client would doubt its own token, or try other nodes of this cluster for minutes.
func asLinkConfigError(err error) error {
	switch code := model.CodeOf(err); {
	case code == model.CodeUnauthenticated || code == model.CodePermissionDenied:
		return model.Errorf(model.CodeInvalidArgument, "link",
			"the link's token name must be an entry of --link-secrets with a token of the role link; %s",
			messageOf(err))
	case messages.FromError(err).GetDetails()[model.DetailReason] == messages.LinkUnreachable:
		return model.Errorf(model.CodeInvalidArgument, "link", "%s", messageOf(err)).
			With(model.DetailReason, messages.LinkUnreachable)
	}
	return err
}

func (r linkRequest) answer(status *messages.LinkStatus, err error) error {
	if err != nil {
		return err
	}
	return r.answerValue(newLink(status))
}

func (r linkRequest) list(ctx context.Context) error {
	all, err := r.links.List(ctx)
	if err != nil {
		return err
	}
	out := api.LinkList{Links: []api.Link{}}
	for _, status := range all {
		out.Links = append(out.Links, newLink(status))
	}
	return r.answerValue(out)
}

func (r linkRequest) show(ctx context.Context) error { return r.answer(r.links.Status(ctx, r.name)) }

// readLink reads a body with the known fields of a link. given has the fields as they were sent.
func (r linkRequest) readLink(known ...string) (row *messages.LinkRow, given object, err error) {
	text, err := r.readJSON()
	if err != nil {
		return nil, nil, err
	}
	if given, err = decodeTree(text); err != nil {
		return nil, nil, err
	}
	for _, key := range given.keys() {
		if !slices.Contains(known, key) {
			return nil, nil, errUnknownField(key, known...)
		}
	}
	name, badName := given.text("name")
	tenant, badTenant := given.text("tenant")
	prefixes, badPrefixes := given.texts("prefixes")
	endpoints, badEndpoints := given.texts("endpoints")
	token, badToken := given.text("token_name")
	limit, badLimit := given.count(limitField)
	mode, badMode := given.text("mode")
	if mode != "" && mode != oneWay && mode != twoWay {
		badMode = badJSON("the field \"mode\" must be %s or %s", oneWay, twoWay)
	}
	return &messages.LinkRow{
		Scope: &messages.LinkScope{
			Name: name, Tenant: cmp.Or(tenant, model.DefaultTenant), Prefixes: prefixes, TwoWay: mode == twoWay,
		},
		Dial:  &messages.LinkDial{Endpoints: endpoints, TokenName: token},
		Terms: &messages.LinkTerms{Settings: &messages.LinkSettings{BytesPerSecond: limit}},
	}, given, cmp.Or(badName, badTenant, badPrefixes, badEndpoints, badToken, badLimit, badMode)
}

// add answers 201 with the link, and a dry run 200 with what would be copied.
func (r linkRequest) add(ctx context.Context) error {
	dryRun, err := hasFlag(r.query, "dry_run")
	if err != nil {
		return err
	}
	row, _, err := r.readLink("name", "endpoints", "token_name", "tenant", "prefixes", "mode", limitField)
	if err != nil {
		return err
	}
	if dryRun {
		plan, err := r.links.Plan(ctx, row)
		if err != nil {
			return err
		}
		return r.answerValue(newLinkAmount(plan))
	}
	status, err := r.links.Add(ctx, row)
	if err != nil {
		return err
	}
	return r.answerValueAs(fasthttp.StatusCreated, newLink(status))
}

func (r linkRequest) change(ctx context.Context) error {
	row, given, err := r.readLink("endpoints", "token_name", limitField)
	if endpoints, token := given["endpoints"] != nil, given["token_name"] != nil; err == nil && (endpoints || token) {
		err = r.links.Redial(ctx, r.name, func(dial *messages.LinkDial) {
			if endpoints {
				dial.Endpoints = row.Dial.Endpoints
			}
			if token {
				dial.TokenName = row.Dial.TokenName
			}
		})
	}
	if err != nil {
		return err
	}
	if given[limitField] == nil {
		return r.show(ctx)
	}
	limit := row.Terms.Settings.BytesPerSecond
	return r.answer(r.links.Configure(ctx, r.name, func(s *messages.LinkSettings) { s.BytesPerSecond = limit }))
}

func (r linkRequest) remove(ctx context.Context) error {
	both, err := r.links.Remove(ctx, r.name)
	if err != nil {
		return err
	}
	return r.answerValue(api.LinkRemoval{Name: r.name, RemovedInPeer: both})
}

func (r linkRequest) pause(ctx context.Context) error {
	return r.answer(r.links.Configure(ctx, r.name, func(s *messages.LinkSettings) { s.Paused = true }))
}

func (r linkRequest) resume(ctx context.Context) error {
	return r.answer(r.links.Configure(ctx, r.name, func(s *messages.LinkSettings) { s.Paused = false }))
}

func (r linkRequest) takeOver(ctx context.Context) error {
	return r.answer(r.links.Promote(ctx, r.name))
}

func (r linkRequest) compare(ctx context.Context) error {
	status, err := r.links.Configure(ctx, r.name, func(s *messages.LinkSettings) { s.Compares++ })
	if err != nil {
		return err
	}
	return r.await(ctx, newLink(status), func(l api.Link) bool { return !l.Comparing })
}

func (r linkRequest) reverse(ctx context.Context) error {
	status, err := r.links.Switch(ctx, r.name)
	if err != nil {
		return err
	}
	return r.await(ctx, newLink(status), func(l api.Link) bool { return !l.Switching })
}

// How long, and how often, a request looks for the end of a switch or a comparison.
const (
	linkAwaitFor   = 5 * time.Second
	linkAwaitEvery = 100 * time.Millisecond
)

// await answers 200 with the link if it is done soon, and otherwise 202.
func (r linkRequest) await(ctx context.Context, l api.Link, done func(api.Link) bool) error {
	for began := time.Now(); !done(l) && !l.Paused && time.Since(began) < linkAwaitFor; {
		time.Sleep(linkAwaitEvery)
		status, err := r.links.Status(ctx, r.name)
		if err != nil {
			break // after an error the caller might switch again, and so switch back
		}
		l = newLink(status)
	}
	if done(l) {
		return r.answerValue(l)
	}
	return r.answerValueAs(fasthttp.StatusAccepted, l)
}
