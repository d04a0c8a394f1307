package links

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// Request is an operator's request about links.
type Request struct {
	*request.Call
	links backend.Links
	name  string // empty if the route has none
}

// Handler makes the handler of a route about links.
func Handler(serve func(Request, context.Context) error) func(*request.Call) error {
	return func(c *request.Call) error {
		name, named := c.HTTP.UserValue("name").(string)
		switch {
		case c.Env.Config.Links == nil:
			return request.NoRoute(c)
		// The names of links have the same syntax as those of tenants.
		case named && model.CheckTenant(name) != nil:
			return parse.BadTarget("%q is not the name of a link; 'tiercel link ls' lists them", parse.Clip(name))
		}
		return asLinkConfigError(serve(Request{c, c.Env.Config.Links, name}, c.Context()))
	}
}

// asLinkConfigError turns the errors that a link's token or endpoints cause into invalid_argument. With their own
// codes, a client would doubt its own token, or try other nodes of this cluster for minutes.
func asLinkConfigError(err error) error {
	switch code := model.CodeOf(err); {
	case code == model.CodeUnauthenticated || code == model.CodePermissionDenied:
		return model.Errorf(model.CodeInvalidArgument, "link",
			"the link's token name must be an entry of --link-secrets with a token of the role link; %s",
			parse.MessageOf(err))
	case messages.FromError(err).GetDetails()[model.DetailReason] == messages.LinkUnreachable:
		return model.Errorf(model.CodeInvalidArgument, "link", "%s", parse.MessageOf(err)).
			With(model.DetailReason, messages.LinkUnreachable)
	}
	return err
}

func (r Request) answer(status *messages.LinkStatus, err error) error {
	if err != nil {
		return err
	}
	return r.AnswerValue(Describe(status))
}

// List answers GET /cluster/links.
func (r Request) List(ctx context.Context) error {
	all, err := r.links.List(ctx)
	if err != nil {
		return err
	}
	out := api.LinkList{Links: []api.Link{}}
	for _, status := range all {
		out.Links = append(out.Links, Describe(status))
	}
	return r.AnswerValue(out)
}

// Show answers GET /cluster/links/{name}.
func (r Request) Show(ctx context.Context) error { return r.answer(r.links.Status(ctx, r.name)) }

// readLink reads a body with the known fields of a link. given has the fields as they were sent.
func (r Request) readLink(known ...string) (row *messages.LinkRow, given parse.Object, err error) {
	text, err := r.ReadJSON()
	if err != nil {
		return nil, nil, err
	}
	f := parse.FieldsOf(r.Decoded(parse.DecodeTree(text)))
	for _, key := range f.Object.Keys() {
		if !slices.Contains(known, key) {
			return nil, nil, parse.ErrUnknownField(key, known...)
		}
	}
	row = &messages.LinkRow{
		Scope: &messages.LinkScope{
			Name: f.Text("name"), Tenant: cmp.Or(f.Text("tenant"), model.DefaultTenant), Prefixes: f.Texts("prefixes"),
		},
		Dial:  &messages.LinkDial{Endpoints: f.Texts("endpoints"), TokenName: f.Text("token_name")},
		Terms: &messages.LinkTerms{Settings: &messages.LinkSettings{BytesPerSecond: f.Count(parse.BandwidthField)}},
	}
	mode := cmp.Or(f.Text("mode"), oneWay)
	row.Scope.TwoWay = mode == twoWay
	f.Require(mode == oneWay || mode == twoWay, `the field "mode" must be %s or %s`, oneWay, twoWay)
	return row, f.Object, f.Err
}

// Add answers 201 with the link, and a dry run 200 with what would be copied.
func (r Request) Add(ctx context.Context) error {
	dryRun, err := r.DryRun()
	if err != nil {
		return err
	}
	row, _, err := r.readLink("name", "endpoints", "token_name", "tenant", "prefixes", "mode", parse.BandwidthField)
	if err != nil {
		return err
	}
	if dryRun {
		plan, err := r.links.Plan(ctx, row)
		if err != nil {
			return err
		}
		return r.AnswerValue(newLinkAmount(plan))
	}
	status, err := r.links.Add(ctx, row)
	if err != nil {
		return err
	}
	return r.AnswerValueAs(fasthttp.StatusCreated, Describe(status))
}

// Change answers PUT /cluster/links/{name}.
func (r Request) Change(ctx context.Context) error {
	// Only the fields in given change. The connection and the bandwidth limit are two separate changes, so the first
	// stays if the second fails.
	row, given, err := r.readLink("endpoints", "token_name", parse.BandwidthField)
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
	if given[parse.BandwidthField] == nil {
		return r.Show(ctx)
	}
	limit := row.Terms.Settings.BytesPerSecond
	return r.answer(r.links.Configure(ctx, r.name, func(s *messages.LinkSettings) { s.BytesPerSecond = limit }))
}

// Remove answers DELETE /cluster/links/{name}.
func (r Request) Remove(ctx context.Context) error {
	both, err := r.links.Remove(ctx, r.name)
	if err != nil {
		return err
	}
	return r.AnswerValue(api.LinkRemoval{Name: r.name, RemovedInPeer: both})
}

// Pause answers POST /cluster/links/{name}/pause.
func (r Request) Pause(ctx context.Context) error {
	return r.answer(r.links.Configure(ctx, r.name, func(s *messages.LinkSettings) { s.Paused = true }))
}

// Resume answers POST /cluster/links/{name}/resume.
func (r Request) Resume(ctx context.Context) error {
	return r.answer(r.links.Configure(ctx, r.name, func(s *messages.LinkSettings) { s.Paused = false }))
}

// Promote answers POST /cluster/links/{name}/promote.
func (r Request) Promote(ctx context.Context) error {
	return r.answer(r.links.Promote(ctx, r.name))
}

// Compare answers POST /cluster/links/{name}/compare.
func (r Request) Compare(ctx context.Context) error {
	// The link starts a comparison when this counter differs from the value that its last comparison has recorded.
	status, err := r.links.Configure(ctx, r.name, func(s *messages.LinkSettings) { s.Compares++ })
	if err != nil {
		return err
	}
	return r.await(ctx, Describe(status), func(l api.Link) bool { return !l.Comparing })
}

// Switch answers POST /cluster/links/{name}/switch.
func (r Request) Switch(ctx context.Context) error {
	status, err := r.links.Switch(ctx, r.name)
	if err != nil {
		return err
	}
	return r.await(ctx, Describe(status), func(l api.Link) bool { return !l.Switching })
}

// How long, and how often, a request looks for the end of a switch or a comparison.
const (
	linkAwaitFor   = 5 * time.Second
	linkAwaitEvery = 100 * time.Millisecond
)

// await answers 200 with the link if it is done soon, and otherwise 202.
func (r Request) await(ctx context.Context, l api.Link, done func(api.Link) bool) error {
	// A paused link only sends heartbeats, so waiting for it is pointless.
	for began := time.Now(); !done(l) && !l.Paused && time.Since(began) < linkAwaitFor; {
		time.Sleep(linkAwaitEvery)
		status, err := r.links.Status(ctx, r.name)
		if err != nil {
			break // after an error the caller might switch again, and so switch back
		}
		l = Describe(status)
	}
	if done(l) {
		return r.AnswerValue(l)
	}
	return r.AnswerValueAs(fasthttp.StatusAccepted, l)
}
